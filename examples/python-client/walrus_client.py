"""A small client of a Walrus cluster. docs/internals/protocol.md and docs/internals/format.md specify the wire format."""

from __future__ import annotations

import contextlib
import itertools
import re
import secrets
import socket
import ssl
import struct
import time
import zlib
from typing import Any, Callable, Iterator, NamedTuple

import msgpack
import xxhash

VERSION = 4
FRAME_BYTES_MAX = 80 * 1024 * 1024
ANSWER_SECONDS = 12
PASSING = re.compile(r"ASK_TIMEOUT|NOT_CONNECTED|CLOSED|MAILBOX_FULL|ACTOR_STOPPED|DISK_FULL|E[A-Z]+")

NONE = 0xFFFFFFFF
THINNED = 8
# A batch's header: the stamp, length, magic and checksums, and then the fields that the checksum covers.
STAMP = struct.Struct("<QQIII4sII")
PROPERTIES = struct.Struct("<IIddQQIIQ")
HEADER_BYTES = STAMP.size + PROPERTIES.size
RECORD = struct.Struct("<IIIi")


class WalrusError(Exception):
    def __init__(self, code: str, message: str):
        super().__init__(message)
        self.code = code


class Record(NamedTuple):
    offset: int
    timestamp: int
    key: bytes | None
    headers: dict | None
    value: bytes | None


class Connection:
    """A connection to one node."""

    def __init__(self, address: tuple[str, int], tls: ssl.SSLContext | None, token: str | None):
        self._socket = socket.create_connection(address, ANSWER_SECONDS)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            try:
                self._socket = tls.wrap_socket(self._socket, server_hostname=address[0])
            except ssl.SSLError as error:
                if not isinstance(error, ssl.SSLCertVerificationError) and error.reason != "WRONG_VERSION_NUMBER":
                    raise
                raise WalrusError("UNTRUSTED_NODE", f"{address[0]}:{address[1]} has no certificate of this CA: {error}") from error
        self._file = self._socket.makefile("rb")
        self._socket.sendall(b"WLN1")
        self._send({"version": VERSION, **({"token": token} if token else {})})
        node = self._receive()
        if not node.get("versionMin", node["version"]) <= VERSION <= node["version"]:
            self._receive()  # Raises the node's refusal.
        self.cluster_id: str = node["cluster"]

    def call(self, name: str, *arguments: Any) -> Any:
        self._send({"to": "answerer", "call": ["call", 1, name, arguments]})
        kind, _, value = self._receive()["answer"]
        if kind == "failure":
            raise WalrusError(value.get("code") or "", value["message"])
        return value

    def _send(self, message: dict) -> None:
        body = msgpack.packb(message)
        self._socket.sendall(struct.pack("<II", len(body) + 4, zlib.crc32(body)) + body)

    def _receive(self) -> dict:
        length, checksum = struct.unpack("<II", self._read(8))
        body = self._read(length - 4) if 4 < length <= FRAME_BYTES_MAX else b""
        if not body or zlib.crc32(body) != checksum:
            raise ConnectionError("what came is no frame of a node")
        message = unpack(body)
        if "refused" in message:
            raise WalrusError(message.get("code") or "INVALID_ARGUMENT", message["refused"])
        return message

    def _read(self, count: int) -> bytes:
        data = self._file.read(count)
        if len(data) < count:
            raise ConnectionError("the node has hung up")
        return data

    def close(self) -> None:
        self._file.close()
        self._socket.close()


class Cluster:
    """`addresses` lists one or more nodes as HOST:PORT. A call without a response after `timeout` seconds raises TimeoutError.

    A secured cluster needs a `token`, and in `ca_file` the output of `walrus secret ca`. Without that file, the system's CAs are trusted.
    """

    def __init__(self, addresses: list[str], timeout: float = 30, token: str | None = None, ca_file: str | None = None):
        self._token = token
        # A token is never sent without TLS.
        self._tls = ssl.create_default_context(cafile=ca_file) if token or ca_file else None
        self._seeds = [(host.strip("[]"), int(port)) for host, port in (text.rsplit(":", 1) for text in addresses)]
        self._timeout = timeout
        self._connections: dict[tuple[str, int], Connection] = {}
        self._turns = itertools.count()
        self._id: str | None = None
        self.nodes: dict[int, tuple[str, int]] = {}

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, *_: object) -> None:
        for connection in self._connections.values():
            connection.close()

    def topic(self, name: str, **options: Any) -> Topic:
        return Topic(self, self.insist(lambda: self.call_any("openTopic", name, options)))

    def insist(self, attempt: Callable[[], Any]) -> Any:
        until = time.monotonic() + self._timeout
        while True:
            try:
                return attempt()
            except (OSError, WalrusError) as error:
                if isinstance(error, WalrusError) and not PASSING.fullmatch(error.code):
                    raise
                if time.monotonic() > until:
                    raise TimeoutError("the cluster does not answer; a record may be stored or not") from error
            time.sleep(0.05)

    def call_any(self, name: str, *arguments: Any) -> Any:
        if self._id is None and len(set(self._seeds)) > 1:
            self._id = self._choose_cluster()
        addresses = self._seeds + list(self.nodes.values())
        address = addresses[next(self._turns) % len(addresses)]
        self.nodes.update({node["id"]: (node["host"], node["port"]) for node in self.call(address, "nodes")})
        return self.call(address, name, *arguments)

    def _choose_cluster(self) -> str:
        """A node that is alone may have founded its cluster on an empty disk, so it counts only if two addresses lead to it."""
        lone = set()
        for address in dict.fromkeys(self._seeds):
            with contextlib.suppress(OSError), contextlib.closing(Connection(address, self._tls, self._token)) as connection:
                nodes = connection.call("nodes")
                if len(nodes) > 1 or any(node.get("isLast") for node in nodes) or connection.cluster_id in lone:
                    return connection.cluster_id
                lone.add(connection.cluster_id)
        raise ConnectionError("no node answers, or only one that is in no cluster with the other addresses")

    def call(self, address: tuple[str, int], name: str, *arguments: Any) -> Any:
        if address not in self._connections:
            connection = Connection(address, self._tls, self._token)
            # Stay with the cluster that answered first: an advertised address may lead to another one, as through a tunnel.
            self._id = self._id or connection.cluster_id
            if connection.cluster_id != self._id:
                connection.close()
                raise ConnectionError(f"{address[0]}:{address[1]} belongs to another cluster")
            self._connections[address] = connection
        try:
            return self._connections[address].call(name, *arguments)
        except (OSError, WalrusError) as error:
            if isinstance(error, OSError) or error.code == "UNAUTHENTICATED":
                self._connections.pop(address).close()
            raise


class Topic:
    def __init__(self, cluster: Cluster, config: dict):
        self.config = config
        self._cluster = cluster
        self._where: dict | None = None
        self._producer = 2**52 + 2**51 + 2**50 + secrets.randbits(48)
        self._sequences = [0] * config["partitions"]

    def append(self, value: bytes, key: bytes | None = None, headers: dict | None = None, partition: int | None = None) -> int | None:
        """Returns the record's offset once a majority has stored it, or None for a duplicate whose offset is unknown.

        Without `partition`, the key chooses it as in a Node producer, and a record without a key goes to partition 0.
        """
        if partition is None:
            partition = 0 if key is None else partition_of_key(key, self.config["partitions"])
        batch = encode_batch(self._producer, self._sequences[partition], value, key, headers)
        self._sequences[partition] += 1
        sent = {"batch": batch, "isFirst": True}
        offset = self._call(partition, "append", sent)
        return int(offset) if offset == int(offset) else None

    def read(self, partition: int = 0, start: int | None = None) -> Iterator[Record]:
        """Yields the records from an offset on, up to the last one that was acknowledged when the read began."""
        ends = self._call(partition, "ends", None)
        offset = ends["first"] if start is None else start
        while offset < ends["next"]:
            batches = self._call(partition, "read", offset, 1024 * 1024)
            if batches is None:
                # A new leader needs a moment before it can serve reads.
                time.sleep(0.05)
                continue
            yield from (record for record in decode_batches(batches["bytes"]) if offset <= record.offset < ends["next"])
            offset = batches["next"]

    def _call(self, partition: int, name: str, *arguments: Any) -> Any:
        cluster = self._cluster

        def attempt() -> Any:
            where = self._where or cluster.call_any("whereIs", self.config["name"], self.config["createdMs"])
            # If this attempt fails, the next one looks it up again.
            self._where = None
            leader = cluster.nodes.get(where["holders"][partition])
            if leader is None:
                raise ConnectionError("the leader has only just joined")
            answer = cluster.call(leader, name, f"{where['id']}/{partition}", *arguments)
            self._where = where
            return answer

        return cluster.insist(attempt)


def partition_of_key(key: bytes, partitions: int) -> int:
    """Uses MurmurHash2 with the seed of Kafka's Java client."""
    factor, mask = 0x5BD1E995, 0xFFFFFFFF
    digest = 0x9747B28C ^ len(key)
    whole = len(key) - len(key) % 4
    for (word,) in struct.iter_unpack("<I", key[:whole]):
        word = word * factor & mask
        digest = (digest * factor ^ (word ^ word >> 24) * factor) & mask
    if whole < len(key):
        digest = (digest ^ int.from_bytes(key[whole:], "little")) * factor & mask
    digest = (digest ^ digest >> 13) * factor & mask
    return ((digest ^ digest >> 15) & 0x7FFFFFFF) % partitions


def unpack(data: bytes) -> Any:
    """Dates become datetimes. JavaScript's undefined is the extension 0, and becomes None."""
    return msgpack.unpackb(
        data, timestamp=3, strict_map_key=False, ext_hook=lambda code, data: None if code == 0 else msgpack.ExtType(code, data)
    )


def encode_batch(producer: int, sequence: int, value: bytes, key: bytes | None, headers: dict | None) -> bytes:
    packed = None if headers is None else msgpack.packb(headers, datetime=True)
    lengths = (NONE if part is None else len(part) for part in (value, key, packed))
    record = RECORD.pack(*lengths, 0) + (key or b"") + (packed or b"") + value
    now = time.time_ns() // 1_000_000
    body = PROPERTIES.pack(1, 0, now, now, producer, sequence, 0, 0, 0) + record + bytes(-len(record) % 8)
    stamp = STAMP.pack(0, 0, 0, 0, STAMP.size + len(body), b"WLB1", xxhash.xxh3_64_intdigest(body) & NONE, 0)[:-4]
    return stamp + struct.pack("<I", zlib.crc32(stamp)) + body


def decode_batches(data: bytes) -> Iterator[Record]:
    start = 0
    while start < len(data):
        base, _, _, _, length, _, checksum, _ = STAMP.unpack_from(data, start)
        count, attributes, first_ms, _, _, _, _, kept, _ = PROPERTIES.unpack_from(data, start + STAMP.size)
        end = start + length
        if length < HEADER_BYTES or xxhash.xxh3_64_intdigest(data[start + STAMP.size : end]) & NONE != checksum:
            raise WalrusError("SEGMENT_CORRUPT", f"the batch at offset {base} is damaged")
        distances = struct.unpack_from(f"<{kept}I", data, end - (kept + 1) // 2 * 8) if attributes & THINNED else range(count)
        at = start + HEADER_BYTES
        for distance in distances:
            value_bytes, key_bytes, headers_bytes, delta_ms = RECORD.unpack_from(data, at)
            at += RECORD.size
            parts = []
            for part_bytes in (key_bytes, headers_bytes, value_bytes):
                parts.append(None if part_bytes == NONE else data[at : at + part_bytes])
                at += 0 if part_bytes == NONE else part_bytes
            at += -at % 8
            key, headers, value = parts
            yield Record(base + distance, int(first_ms) + delta_ms, key, headers and unpack(headers), value)
        start = end
