"""The tables of a wrong call or scan on the HTML page.

A *call* is one input of ``cluster_check``, and a *scan*, or ``Run``, a sequence of feeds and collects. ``got`` holds
the port's answers. The ``profile`` says which answers are right for this kind of port.
"""

from pathlib import Path

from hammer2_models.upstream.vote.calls import Call, Run
from hammer2_models.upstream.vote.notation import code_name, format_slot, format_slot_flags
from hammer2_oracle.conform.output.divergence import VoteDivergence, replay_command
from hammer2_oracle.conform.output.pictures import Picture, Step, Value
from hammer2_oracle.vote.explanation import command_line, quorum_in_words, shown, statement
from hammer2_oracle.vote.timeline import timeline
from hammer2_proofs.upstream.vote.evaluation import Answers, decision_of
from hammer2_spec.vote.notation import type_name


def picture(divergence: VoteDivergence, path: str) -> Picture:
    """Draw a scan as a timeline for each node, or a call with a column for each slot."""
    case = divergence.case()
    got = divergence.answers()
    profile = divergence.profile()
    found = profile.differences(case, got) if got is not None and not divergence.violates else []
    values = [
        Value(field if step is None else f"event {step}: {field}", "", shown(field, right), shown(field, wrong), True)
        for field, right, wrong, step in found
    ]
    if isinstance(case, Run):
        columns, rows = timeline(case, got)
        if got is not None:
            columns[-1] = "caller, with the port's answers"
        marked = {turn.step for turn in found}
        steps = [Step(str(i), cells, "got" * (i in marked), "", len(case.types)) for i, cells in enumerate(rows)]
    else:
        columns = [f"{type_name(slot.type)} {i}" for i, slot in enumerate(case.slots)]
        steps = _of_a_call(case, got)
    rules = [statement(case, divergence.violates)] if divergence.violates else []
    commands = [
        command_line(case, profile.repairs),
        *([replay_command(path, divergence.implementation)] if path else []),
    ]
    title = f"{decision_of(case)}, {quorum_in_words(case, profile.repairs)}"
    return Picture(title, Path(path).name, divergence.detail or "", columns, steps, values, rules, [], commands)


def _of_a_call(call: Call, got: Answers | None) -> list[Step]:
    states = [format_slot(slot, call.key).partition(":")[2] for slot in call.slots]
    steps = [Step("tid or state", states, remark=f"vote on {'the end' if call.end else f'key {call.key}'}")]
    for result in got or ():
        marks = [*map(format_slot_flags, result.slot_flags)]
        focus = ["●" if i == result.focus else "" for i in range(len(call.slots))]
        steps += [
            Step("the port's flags", marks),
            Step("the port's focus", focus, remark=f"the port returns {code_name(result.code)}"),
        ]
    return steps
