"""JSON Schemas of the records. Write them with ``python -m hammer2_oracle.schemas docs/reference``.

Constraints that a schema cannot express, such as unique keys, are stated in its descriptions.
"""

import json
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final, get_args

import msgspec

from hammer2_oracle.conform.output.divergence import Stored
from hammer2_oracle.conform.port.messages import MESSAGES
from hammer2_oracle.decision.record import Vector
from hammer2_oracle.operations import record
from hammer2_oracle.protocol import record as protocol_record
from hammer2_oracle.sync import records as sync_records
from hammer2_oracle.vectors.manifest import Manifest, Receipt
from hammer2_oracle.vote.records import CheckRecord, CollectRecord

DIALECT: Final = "https://json-schema.org/draft/2020-12/schema"


def any_of(types: Sequence[type]) -> dict[str, Any]:
    """Return the schema of a union of types."""
    schemas, components = msgspec.json.schema_components(types, ref_template="#/$defs/{name}")
    return {"anyOf": [*schemas], "$defs": components}


SCHEMAS: Final[dict[str, tuple[str, Callable[[], dict[str, Any]]]]] = {
    "resolve-vector": ("resolve vector", lambda: msgspec.json.schema(Vector)),
    "check-record": ("check record", lambda: msgspec.json.schema(CheckRecord)),
    "collect-record": ("collect record", lambda: msgspec.json.schema(CollectRecord)),
    "sync-record": ("sync record", sync_records.schema),
    "operation-trace": ("operation trace", record.schema),
    "protocol-trace": ("protocol trace", protocol_record.schema),
    "manifest": ("manifest", lambda: msgspec.json.schema(Manifest)),
    "receipt": ("receipt", lambda: msgspec.json.schema(Receipt)),
    "divergence": ("divergence", lambda: any_of(get_args(Stored))),
    "conform": ("message of conform", lambda: any_of(MESSAGES)),
}
"""The title of each schema, and the function that builds it."""


def text_of(name: str) -> str:
    """Return the text of a published schema."""
    title, schema = SCHEMAS[name]
    return json.dumps({"$schema": DIALECT, "title": title, **schema()}, indent=2) + "\n"


def main(arguments: Sequence[str]) -> None:
    """Write all schemas to a directory."""
    [directory] = arguments
    for name in SCHEMAS:
        (Path(directory) / f"{name}.schema.json").write_text(text_of(name))


if __name__ == "__main__":
    main(sys.argv[1:])
