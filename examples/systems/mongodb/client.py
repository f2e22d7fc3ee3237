"""A client with pymongo. With a second argument, it initiates the replica set instead."""

import json
import sys

import pymongo

hosts = sys.argv[1].split(",")
if len(sys.argv) > 2:
    members = [{"_id": index, "host": host} for index, host in enumerate(hosts)]
    settings = {"electionTimeoutMillis": 2000, "heartbeatIntervalMillis": 500}
    first = pymongo.MongoClient(hosts[0], directConnection=True)
    first.admin.command("replSetInitiate", {"_id": "set", "members": members, "settings": settings})
    pymongo.MongoClient(hosts, replicaSet="set", w=len(hosts)).test.create_collection("registers")
    sys.exit()

concerns = {"w": "majority", "journal": True, "readConcernLevel": "linearizable"}
registers = pymongo.MongoClient(hosts, replicaSet="set", timeoutMS=2000, **concerns).test.registers
for line in sys.stdin:
    operation = json.loads(line)
    key = {"_id": operation["key"]}
    try:
        if operation["f"] == "read":
            reply = {"outcome": "ok", "value": (registers.find_one(key) or {}).get("value")}
        else:
            registers.replace_one(key, {"value": operation["value"]}, upsert=True)
            reply = {"outcome": "ok"}
    except pymongo.errors.PyMongoError as error:
        reply = {"outcome": "unknown", "error": type(error).__name__}
    print(json.dumps(reply), flush=True)
