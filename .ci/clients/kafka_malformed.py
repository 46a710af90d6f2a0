"""Malformed and hostile input at the Kafka port: `kafka_malformed.py short|long [attack …]`.

An ordinary client is served meanwhile, and the node's memory is watched. A long run repeats the attacks, and waits until
stalled connections are closed.
"""

import contextlib
import gzip
import os
import pathlib
import random
import socket
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from struct import iter_unpack, pack

import lz4.frame
import pulsar
import snappy
import zstandard

from kafka_kit import PATIENCE, create, read
from kafka_wire import Connection, array, batch, fetch, produce, record, request, sized, string, varint
from node import Node

MIB = 1 << 20
# What one attack may add to the resident memory. Without the node's limits, several would take a gibibyte or more.
GROWTH_MAX = 600 * MIB
SLOWEST_SECONDS = 20
CORRUPT, TOO_LARGE, UNKNOWN_CODEC, INVALID = 2, 10, 76, 87
# Just below the limit of elements in a request.
MANY = 99_000


def frames(node, connect):
    for content in [
        sized(b""), sized(b"abc"), b"\x7f\xff\xff\xff\0\0", b"\xff\xff\xff\xff\0\3", b"GET / HTTP/1.1\r\n\r\n", b"\x16\x03\x01\x02\x00\x01\x00",
        request(999, 0), request(-1, 0), request(3, 99), request(3, -1), request(0, 2), request(3, 1, b"\x7f\xff\xff\xff"),
        request(3, 1, array([b"\0\2\xff\xfe"])), request(3, 1, array([b"\x7f\xff"])), request(3, 1, array([string("")] * 200_000)),
        request(3, 9, b"\xff" * 11), request(3, 9, b"\xc0\x84\x3d" + bytes(2_000_000)), produce("refusing", b"", acks=0),
    ]:
        assert connect().offer(content).answer() is None, content[:40]
    assert connect().offer(request(18, 99)).answer()[:8] == pack(">hih", 35, 1, 18)
    with connect().offer(fetch("large")[:30]) as reset:
        reset.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, pack("ii", 1, 0))


def every_api(node, connect):
    """Sends zeros, huge counts and noise in every version. The connection must end after its answer, if there is one."""
    noise = random.Random(0)
    apis = list(iter_unpack(">hhh", connect().offer(request(18, 0)).answer()[6:]))
    assert len(apis) > 10
    for key, lowest, highest in apis:
        for version in range(lowest, highest + 1):
            for body in bytes(80), b"\0" + b"\x7f\xff\xff\xff" * 20, *(b"\0" + bytes(noise.choices(b"\0\0\0\1\1\2\xff", k=200)) for _ in range(3)):
                with connect().offer(request(key, version, body)) as connection:
                    with contextlib.suppress(OSError):
                        connection.shutdown(socket.SHUT_WR)
                    assert connection.answer() is None or connection.answer() is None, (key, version)


def batches(node, connect):
    one, bomb = record(b"value"), record(bytes(33 * MIB))
    good, connection = batch(one), connect()
    compressors = [lambda plain: gzip.compress(plain, 1), snappy.compress, lambda plain: lz4.frame.compress(plain, block_linked=False), zstandard.compress]
    refusals = {
        CORRUPT: [good[:-1] + b"x", *(batch(b"\5garbage", attributes=codec) for codec in range(1, 5)),
                  # Java's consumers could not read it.
                  batch(lz4.frame.compress(record(bytes(MIB)), block_linked=True), attributes=3)],
        INVALID: [None, b"", good[:30], good * 2, good[:16] + b"\1" + good[17:], batch(b"", 0), batch(one, -1), batch(one, 2), batch(one, 2**31 - 1),
                  batch(one * 2, 2), batch(one, last=5), batch(one[:-1]), batch(varint(2**31)), batch(record(b"", headers=varint(2**31 - 1))),
                  batch(record(b"", headers=b"\x80" * 6 + b"\0")), batch(one, attributes=0x20), batch(one, attributes=0x10), batch(one, producer=(1, 0, -5))],
        UNKNOWN_CODEC: [batch(one, attributes=7)],
        TOO_LARGE: [batch(record(bytes(6 * MIB))), batch(b"\xff\xff\xff\xff\x0f", attributes=2),
                    *(batch(compress(bomb), attributes=codec) for codec, compress in enumerate(compressors, 1))],
    }
    for code, sets in refusals.items():
        found = [connection.produced("refusing", records)[0] for records in sets]
        assert found == [code] * len(sets), (code, found)
    assert connection.produced("refusing", good, acks=2) == (21, -1)
    for name in "", "a//b", "../../x", "refusing-partition-0", "x" * 32_000, "pulsar/system/transaction_coordinator_assign":
        assert connection.produced(name, good)[0] in (3, 17), name
    for offset in -1, 1, 2**63 - 1, -2**63:
        assert connection.fetched("refusing", 0, offset) == (1, [])
    assert connection.fetched("refusing") == (0, []), "a refused batch is stored"


def expansion(node, connect):
    """Sends requests that name the same again and again. Their answers must not be much longer."""
    for content in [
        produce("x" * 900, *[None] * MANY), fetch("x" * 32_000, range(MANY // 10)), fetch("large", [0] * MANY),
        request(3, 1, array([string("wide")] * MANY)),
        request(32, 1, array([b"\2" + string("wide") + pack(">i", -1)] * (MANY // 5)) + b"\1"),
    ]:
        assert len(connect().offer(content).answer() or b"") < 10 * MIB, content[:40]
    prefix = f"new-{random.random()}-"
    connect().offer(request(3, 1, array([string(f"{prefix}{number}") for number in range(200)]))).answer()
    assert 0 < connect().offer(request(3, 0, array([]))).answer().count(prefix.encode()) < 100, "one request creates any number of topics"


def stored_bombs(node, connect):
    """Stores batches of a few bytes that are valid, and reads them through the other protocol."""
    count, plain = 900, bytes(MIB - 100)
    assert connect().produced("bombs", *[batch(zstandard.compress(record(plain)), attributes=4)] * count)[0] == 0
    client = pulsar.Client(node.service_url, logger=pulsar.FileLogger(pulsar.LoggerLevel.Error, os.devnull))
    reader = client.create_reader("bombs-partition-0", pulsar.MessageId.earliest)
    assert all(reader.read_next(PATIENCE * 1000).data() == plain for _ in range(count))
    client.close()


def slow_readers(node, connect):
    readers = [connect().offer(fetch("large") * 20) for _ in range(150)]
    for reader in readers:
        with contextlib.suppress(ConnectionError):
            reader.recv(1)
    assert connect().fetched("large")[1], "nothing is left for a client that reads"


def endless_waits(node, connect):
    """Waits for more records than there are."""
    for _ in range(150):
        connect().offer(fetch("large", offset=3, wait=2**31 - 1, at_least=2**31 - 1))
        assert connect().fetched("large", offset=9)[1]


def endless_frames(node, connect):
    beginning = pack(">i", 39 * MIB) + bytes(16 * MIB)
    for _ in range(50):
        connect().offer(beginning)
    for _ in range(500):
        connect().offer(beginning[:7])


def deadlines(node, connect):
    trickling, deaf = connect().offer(pack(">i", 1000)), connect().offer(fetch("large") * 20)
    for _ in range(85):
        trickling.offer(b"\0")
        time.sleep(1)
    trickling.settimeout(5)
    assert trickling.answer() is None
    assert not all(deaf.answer() for _ in range(20))


def memory(node, field):
    return int(pathlib.Path(f"/proc/{node.process.pid}/status").read_text().split(f"{field}:")[1].split()[0]) * 1024


def ordinary_client(node, stopping, waits):
    """Writes and reads on one connection, which must not be closed."""
    with Connection(node.kafka_address) as connection:
        while not stopping.wait(0.05):
            began, offset = time.monotonic(), len(waits)
            sent = batch(record(b"%d" % offset))
            assert connection.produced("ordinary", sent) == (0, offset)
            assert connection.fetched("ordinary", offset=offset)[1][0][16:] == sent[16:]
            waits.append(time.monotonic() - began)


def run(node, attack):
    """Returns the peak of the resident memory."""
    before, began = memory(node, "VmRSS"), time.monotonic()
    # Resets the peak.
    pathlib.Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")
    with contextlib.ExitStack() as stack:
        attack(node, lambda: stack.enter_context(Connection(node.kafka_address)))
    peak = memory(node, "VmHWM")
    print(f"  {attack.__name__}: {time.monotonic() - began:.1f} s, from {before // MIB} MiB to at most {peak // MIB}", flush=True)
    assert peak - before < GROWTH_MAX, "too much memory"
    return peak


def main(length="short", *chosen):
    attacks = [globals()[name] for name in chosen] or [frames, every_api, batches, expansion, stored_bombs, slow_readers, endless_waits, endless_frames]
    with tempfile.TemporaryDirectory() as folder, Node(f"{folder}/node") as node, ThreadPoolExecutor() as pool:
        create(node.kafka_address, "ordinary", "refusing", "large", "bombs")
        create(node.kafka_address, "wide", partitions=20)
        with Connection(node.kafka_address) as connection:
            assert connection.produced("large", *[batch(record(bytes(1_000_000)))] * 10) == (0, 0)
        stopping, waits = threading.Event(), []
        ordinary = pool.submit(ordinary_client, node, stopping, waits)
        try:
            peaks = [max(run(node, attack) for attack in attacks) for _ in range(8 if length == "long" else 1)]
            if length == "long":
                # The allocator keeps some of what the first rounds have freed.
                assert max(peaks[4:]) < max(peaks[:4]) * 1.25, f"memory grows: {peaks}"
                run(node, deadlines)
        except Exception:
            print(node.last_log())
            raise
        finally:
            stopping.set()
        ordinary.result()
        assert max(waits) < SLOWEST_SECONDS, f"the ordinary client waited {max(waits):.1f} s"
        assert [int(one.value()) for one in read(node.kafka_address, "ordinary")] == [*range(len(waits))]
        node.stop()
    print(f"malformed Kafka requests: ok, at most {max(peaks) // MIB} MiB; an ordinary client waited at most {max(waits):.2f} s")


main(*sys.argv[1:])
