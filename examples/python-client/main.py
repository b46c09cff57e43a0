"""Appends some words to a topic of a cluster, and prints all of the topic's records."""

import json
import os
import sys
from pathlib import Path

from walrus_client import Cluster

if len(sys.argv) < 3:
    sys.exit("usage: main.py HOST:PORT[,HOST:PORT] TOPIC [WORD ...]")
addresses, name, *words = sys.argv[1:]

token_file = os.environ.get("WALRUS_TOKEN_FILE")
token = Path(token_file).read_text().strip() if token_file else None

with Cluster(addresses.split(","), token=token, ca_file=os.environ.get("WALRUS_CA_FILE") or None) as cluster:
    topic = cluster.topic(name, codec="utf8")
    for word in words:
        topic.append(word.encode(), key=word[:1].encode(), headers={"from": "python"})
    for partition in range(topic.config["partitions"]):
        for record in topic.read(partition):
            key, value = (None if part is None else part.decode(errors="replace") for part in (record.key, record.value))
            shown = {"partition": partition, "offset": record.offset, "key": key, "headers": record.headers, "value": value}
            # Headers may hold dates and bytes, which JSON lacks.
            print(json.dumps(shown, default=str))
