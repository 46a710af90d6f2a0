"""Kafka's requests as bytes, for what no client sends or shows. Only versions before the flexible ones."""

import socket
from struct import pack, unpack_from

from crc32c import crc32c

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]


def string(text):
    return pack(">h", len(text.encode())) + text.encode()


def sized(content):
    return pack(">i", len(content)) + content


def array(elements):
    return pack(">i", len(elements)) + b"".join(elements)


def varint(number):
    rest, out = number << 1 ^ number >> 63, bytearray()
    while rest > 127:
        out.append(rest & 127 | 128)
        rest >>= 7
    return bytes([*out, rest])


def request(key, version, body=b""):
    return sized(pack(">hhi", key, version, 7) + string("raw") + body)


def record(value, delta=0, headers=varint(0)):
    body = b"\0\0" + varint(delta) + varint(-1) + varint(len(value)) + value + headers
    return varint(len(body)) + body


def batch(records, count=1, attributes=0, last=None, producer=(-1, -1, -1), time=1):
    checked = pack(">hiqqqhii", attributes, count - 1 if last is None else last, time, time, *producer, count) + records
    return bytes(8) + sized(pack(">ibI", -1, 2, crc32c(checked)) + checked)


def produce(topic, *sets, acks=-1):
    """Returns a request that names partition 0 once for each record set."""
    partitions = [bytes(4) + (pack(">i", -1) if one is None else sized(one)) for one in sets]
    return request(0, 8, pack(">hhi", -1, acks, 30_000) + array([string(topic) + array(partitions)]))


def fetch(topic, partitions=(0,), offset=0, wait=0, at_least=0):
    most = 2**31 - 1
    wanted = [pack(">iiqqi", partition, -1, offset, -1, most) for partition in partitions]
    return request(1, 10, pack(">iiiibii", -1, wait, at_least, most, 0, 0, -1) + array([string(topic) + array(wanted)]) + array([]))


class Connection(socket.socket):
    def __init__(self, address):
        super().__init__()
        host, port = address.split(":")
        self.settimeout(60)
        self.connect((host, int(port)))

    def offer(self, content):
        """Sends bytes unless the broker closes the connection first."""
        try:
            self.sendall(content)
        except ConnectionError:
            pass
        return self

    def _read(self, count):
        content = bytearray()
        while len(content) < count:
            if not (part := self.recv(min(count - len(content), 1 << 20))):
                raise ConnectionError
            content += part
        return content

    def answer(self):
        """Returns the body of the next response, or None if the connection is closed."""
        try:
            return self._read(int.from_bytes(self._read(4), "big"))[4:]
        except ConnectionError:
            return None

    def produced(self, topic, *sets, **options):
        """Returns the error code and the offset of the first record set."""
        return unpack_from(">hq", self.offer(produce(topic, *sets, **options)).answer(), 14 + len(topic))

    def fetched(self, topic, partition=0, offset=0):
        """Returns the error code, and the batches."""
        answer = self.offer(fetch(topic, [partition], offset)).answer()
        error, place, batches = unpack_from(">h", answer, 24 + len(topic))[0], 58 + len(topic), []
        while place < len(answer):
            batches.append(answer[place:place + 12 + unpack_from(">i", answer, place + 8)[0]])
            place += len(batches[-1])
        return error, batches
