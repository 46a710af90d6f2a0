// The subscriptions of one topic, and the Kafka groups with offsets in it.

import { get, put } from "../api.js";
import { ask, button, choice, field, input } from "../dialog.js";
import { fill, h } from "../dom.js";
import { duration, now, number, rate } from "../format.js";
import { Table } from "../table.js";
import { stateOf } from "./subscriptions.js";

export const LAG_QUERY = "perPartition=false&getEarliestTimeInBacklog=true";
const EARLIEST = { ledgerId: -1, entryId: -1 };

// Returns how old the oldest unacknowledged message is, in ms; null if it is not known.
export function lagOf({ msgBacklog, earliestMsgPublishTimeInBacklog: oldest }) {
  if (msgBacklog === 0) return 0;
  return oldest > 0 ? now() - oldest : null;
}

const figure = (title, read, format = number) => ({
  title,
  kind: "number",
  value: read,
  cell: (row) => format(read(row)),
});

const columnsOf = (topic) => [
  {
    title: "Subscription",
    value: (row) => row.name,
    cell: (row) => h("a", { href: topic.name.link("subscriptions", row.name) }, row.name),
  },
  {
    title: "Type",
    value: (row) => row.type,
    cell: (row) => (row.isDurable || !topic.name.isPersistent ? row.type.replace("_", " ") : "Reader"),
  },
  figure("Backlog", (row) => row.msgBacklog),
  figure("Lag", lagOf, (lag) => (lag === null ? "–" : duration(lag))),
  figure("Unacknowledged", (row) => row.unackedMessages),
  figure("Out", (row) => row.msgRateOut, rate),
  figure("Consumers", (row) => row.consumers.length),
  { title: "State", cell: (row) => stateOf({ backlog: row.msgBacklog, idleReason: row.idleReason }) },
];

const word = (title, read) => ({ title, value: read, cell: read });

const GROUP_COLUMNS = [
  word("Kafka group", (row) => row.group),
  word("Protocol", (row) => row.type),
  figure("Lag in offsets", (row) => row.lag),
  figure("Most in one partition", (row) => Math.max(...row.partitions.map(({ lag }) => lag))),
  figure("Members", (row) => row.members),
  word("State", (row) => row.state),
];

function create(topic) {
  ask({
    title: "Create a subscription",
    fields: [
      field("Name", input("name")),
      field(
        "Begins with",
        choice(
          "start",
          [
            ["latest", "the next message"],
            ["earliest", "the first message kept"],
          ],
          "latest",
        ),
      ),
    ],
    action: "Create",
    act: async ({ name, start }) => {
      await put(
        `${topic.name.path}/subscription/${encodeURIComponent(name)}`,
        start === "earliest" ? EARLIEST : undefined,
      );
      location.hash = topic.name.link("subscriptions", name);
    },
  });
}

export function showTopicSubscriptions(visit, place, topic) {
  const table = new Table({
    label: "Subscriptions",
    columns: columnsOf(topic),
    empty: "The topic has no subscription.",
    sort: "Subscription",
  });
  const tools =
    topic.name.isPersistent &&
    h(
      "div",
      { class: "bar" },
      h("span", { class: "far" }),
      button("Create subscription", () => create(topic)),
    );
  const groups = new Table({ label: "Kafka groups", columns: GROUP_COLUMNS, sort: "Kafka group" });
  groups.element.hidden = true;
  groups.element.classList.add("below");
  fill(place, tools, table.element, groups.element);
  visit.every(async () => {
    const { subscriptions } = await topic.stats(LAG_QUERY);
    table.update(Object.entries(subscriptions).map(([name, stats]) => ({ name, ...stats })));
    groups.update(await get(`${topic.name.path}/kafka-groups`));
    groups.element.hidden = groups.rows.length === 0;
  });
}
