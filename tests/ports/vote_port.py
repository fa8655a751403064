"""The reference vote as a port. It has the repairs of its argument, but claims to be upstream."""

import json
import sys

import msgspec

from hammer2_models.upstream.vote.repairs import parse
from hammer2_oracle.vote.records import CheckInput, CollectInput, output_of
from hammer2_proofs.upstream.vote.evaluation import answer


def outputs(question, kind):
    return [output_of(result) for result in answer(msgspec.convert(question, kind).case(), parse(sys.argv[1]))]


for request in map(json.loads, sys.stdin):
    if "start" in request:
        who = {"protocol": 1, "name": "reference", "language": "Python", "version": "1", "semantics": "upstream"}
        print(json.dumps({"started": who | {"parts": ["check", "collect"]}}), flush=True)
    elif "run" in request:
        results = [outputs(question, CheckInput)[0] for question in request.get("check", ())]
        results += [outputs(question, CollectInput) for question in request.get("collect", ())]
        print(json.dumps({"run": request["run"], "result": results}), flush=True)
