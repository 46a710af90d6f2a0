// Brokers, bookies, the metadata group and repair.

import { get, getOr, put, remove } from "../api.js";
import { loadNodes, NODE_COLUMNS } from "../cluster.js";
import { ask, button, confirmDeletion, notice } from "../dialog.js";
import { badge, fill, h, section } from "../dom.js";
import { bytes, number } from "../format.js";
import { Table } from "../table.js";

const STATES = { serving: "good", "read-only": "warn", draining: "warn", drained: "accent", missing: "bad" };

async function cancelDrain({ bookie }) {
  await remove(`/bookies/${bookie}/drain`);
  notice("Draining is cancelled.");
}

async function makeLeader({ member }) {
  await put(`/metadata/leader/${member}`);
  notice("The leadership is being handed over.");
}

function drain({ bookie }) {
  ask({
    title: "Drain the bookie",
    text: "All its copies move to other bookies. It can be removed afterwards.",
    action: "Drain",
    act: () => put(`/bookies/${bookie}/drain`),
  });
}

const decommission = ({ bookie }) =>
  confirmDeletion({
    what: "the bookie",
    name: bookie,
    text: "It can never return under this name.",
    act: () => put(`/bookies/${bookie}/decommission`),
  });

const bookieButton = (title, row, action) =>
  button(title, () => action(row), { class: "small", "aria-label": `${title} ${row.address ?? row.bookie}` });

const BOOKIES = [
  {
    title: "Bookie",
    value: (row) => row.address,
    cell: (row) => [h("code", {}, row.address ?? "–"), h("small", { class: "mono" }, row.bookie)],
  },
  { title: "State", value: (row) => row.state, cell: (row) => badge(row.state, STATES[row.state]) },
  {
    title: "",
    kind: "actions",
    cell: (row) => {
      if (row.state === "draining") return bookieButton("Cancel draining", row, cancelDrain);
      if (row.state === "drained") return bookieButton("Remove", row, decommission);
      return row.state === "decommissioned" ? "" : bookieButton("Drain", row, drain);
    },
  },
];

const MEMBERS = [
  { title: "Member", value: (row) => row.member, cell: (row) => row.member },
  { title: "Address", value: (row) => row.address, cell: (row) => h("code", {}, row.address ?? "–") },
  { title: "Role", cell: (row) => [badge(row.leads ? "leader" : row.role, row.leads ? "accent" : "")] },
  {
    title: "",
    kind: "actions",
    cell: (row) =>
      row.leads || row.role !== "voter"
        ? ""
        : button("Make leader", () => makeLeader(row), {
            class: "small",
            "aria-label": `Make member ${row.member} the leader`,
          }),
  },
];

function storeSize(group) {
  const share = group.bytes / group.limit;
  const state = share >= 1 ? badge("full", "bad") : share > 0.8 ? badge("nearly full", "warn") : "";
  return [`The store holds ${bytes(group.bytes)} of ${bytes(group.limit)}. `, state];
}

const LEDGERS = [
  { title: "Ledger", value: (row) => row.ledger, cell: (row) => h("code", {}, row.ledger) },
  {
    title: "Missing copies",
    cell: (row) =>
      row.flaws.map((flaw) =>
        h(
          "div",
          { class: "mono" },
          `${flaw.bookie}: ${typeof flaw.kind === "string" ? flaw.kind : JSON.stringify(flaw.kind)}`,
        ),
      ),
  },
  { title: "Repaired by", value: (row) => row.repairedBy, cell: (row) => row.repairedBy ?? "waiting" },
  {
    title: "Entries copied",
    kind: "number",
    value: (row) => row.entriesCopied,
    cell: (row) => number(row.entriesCopied),
  },
  { title: "Copied", kind: "number", value: (row) => row.bytesCopied, cell: (row) => bytes(row.bytesCopied) },
];

export function showNodes(visit) {
  visit.locate(["Nodes"]);
  const brokers = new Table({
    label: "Brokers",
    columns: NODE_COLUMNS,
    empty: "No broker is registered.",
    sort: "Broker",
  });
  const bookies = new Table({ label: "Bookies", columns: BOOKIES, empty: "There is no bookie.", sort: "Bookie" });
  const members = new Table({
    label: "Members of the metadata group",
    columns: MEMBERS,
    empty: "This node is no member of the metadata group. Open the console of one that is.",
    sort: "Member",
  });
  const ledgers = new Table({
    label: "Ledgers to repair",
    columns: LEDGERS,
    empty: "Every ledger has all its copies.",
    sort: "Ledger",
  });
  const size = h("p", {});
  fill(
    visit.place,
    h("div", { class: "head" }, h("h1", {}, "Nodes")),
    section("Brokers", brokers.element),
    section("Bookies, which store the messages", bookies.element),
    section("Repair", ledgers.element),
    section("Metadata group", h("div", {}, size, members.element)),
  );
  visit.every(async () => {
    const [nodes, stores, flawed, group] = await Promise.all([
      loadNodes(),
      get("/bookies"),
      get("/under-replicated"),
      getOr(null, "/metadata"),
    ]);
    brokers.update(nodes);
    bookies.update(stores);
    ledgers.update(flawed);
    members.update(group?.members ?? []);
    fill(size, ...(group ? storeSize(group) : []));
  });
}
