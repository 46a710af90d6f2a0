"""Compares the tables of the codec with the message schemas in the jar of Kafka's client: every field of every version."""

import json
import pathlib
import re
import zipfile

from kafka_java import jars

TABLES = pathlib.Path(__file__).resolve().parents[2] / "src/kafka_protocol/messages"
TYPES = dict(i8="int8", i16="int16", ErrorCode="int16", i32="int32", i64="int64", f64="float64", bool="bool", String="string", Bytes="bytes", Uuid="uuid")
API = re.compile(r'^    (\w+)\("(\w+)", key (\d+), versions (\S+), flexible (\w+)\) \{$(.*?)^    \}$', re.M | re.S)
STRUCT = re.compile(r"^        (\w+) \{(.*?)\}$", re.M | re.S)
# Fields that have another name than in their schema.
RENAMED = {"Match": "name", "ResultsByTopicV3AndBelow": "resultsbytopic"}
FIELD = re.compile(r"^ +(\w+): ([\w<>:]+)(?: \[([\d.=]+)(?:, tag (\d+))?\])?(?: = (.*))?,$", re.M)


def versions(text):
    """Returns a range that is written as in Rust or as in a schema."""
    numbers = [int(number) for number in re.findall(r"\d+", text)]
    if not numbers:
        return range(0)
    return range(0 if text.startswith("..") else numbers[0], 1000 if text.endswith(("..", "+")) else numbers[-1] + 1)


def compare(tables, api, name, schema, fields, version, path):
    """Yields the differences between a struct of the table and the fields of a schema."""
    own = [field for field in FIELD.findall(tables[api][name]) if version in versions(field[2] or "0..")]
    fields = [field for field in fields if version in versions(field["versions"])]
    if len(own) != len(fields):
        yield f"{path}: {[field[0] for field in own]} for {[field['name'] for field in fields]}"
        return
    for (own_name, own_type, _, tag, _), field in zip(own, fields):
        inner, kind = re.findall(r"\w+", own_type)[-1], field["type"].removeprefix("[]").replace("records", "bytes")
        home = next(iter(re.findall(r"super::(\w+)::", own_type)), api)
        rules = {
            "name": RENAMED.get(field["name"], field["name"].lower()).endswith(own_name.replace("_", "")),
            "tag": tag == str(field.get("tag", "")),
            "array": ("Vec<" in own_type) == field["type"].startswith("[]"),
            "null": own_type.startswith("Option<") or version not in versions(field.get("nullableVersions", "none")),
            "type": TYPES.get(inner) == kind or (inner in tables[home] and kind[0].isupper()),
        }
        yield from (f"{path}.{own_name}: {rule} differs from {field['name']}" for rule, holds in rules.items() if not holds)
        if inner in tables[home] and rules["type"]:
            members = field.get("fields") or next(one["fields"] for one in schema["commonStructs"] if one["name"] == kind)
            yield from compare(tables, home, inner, schema, members, version, f"{path}.{own_name}")


def main():
    jar = zipfile.ZipFile(next(pathlib.Path(jars("client")).parent.glob("kafka-clients-*.jar")))
    text = "".join(path.read_text() for path in sorted(TABLES.glob("*.rs")))
    apis, differences, count = API.findall(text), [], 0
    assert len(apis) == len(re.findall(r'", key \d', text)), "a table was not understood"
    tables = {api: dict(STRUCT.findall(body)) for api, *_, body in apis}
    for api, name, key, served, flexible, _ in apis:
        for side in "Request", "Response":
            schema = json.loads(re.sub(r"(?m)^\s*//.*$", "", jar.read(f"common/message/{name}{side}.json").decode()), strict=False)
            assert (int(key), versions(flexible + "+")) == (schema["apiKey"], versions(schema["flexibleVersions"])), name
            for version in versions(served):
                assert version in versions(schema["validVersions"]), (name, version)
                differences += compare(tables, api, side, schema, schema["fields"], version, f"{name}{side} {version}")
                count += 1
    assert not differences, "\n".join(differences)
    print(f"Kafka's schemas: ok, {count} layouts of {len(apis)} APIs")


main()
