"""Released names and their present locations. hammer2_spec/_compat.py makes the old names work."""

MOVED = {
    "changes": "operations.changes",
    "check": "records.check",
    "check_report": "cli.reports.check",
    "claims": "selfcheck.claims",
    "claims_report": "cli.reports.claims",
    "cli.commands.conform_run": "cli.reports.conform",
    "cli.commands.conform_votes": "cli.reports.conform_votes",
    "cli.commands.replay_run": "cli.reports.replay",
    "cli.reports.protocol": "findings.protocol",
    "cli.reports.reproduce": "cli.reports.findings",
    "cli.store.failure_commands": "cli.commands.store_failures",
    "cli.store.failures": "hammer2_cluster.store.api.storage.notes",
    "cli.store.options": "cli.commands.store_options",
    "cli.store.replace": "cli.store._released",
    "cli.store.timed_device": "hammer2_cluster.store.api.storage.timed_device",
    "commands": "cli.commands",
    "conditions": "records.branch_coverage",
    "conform.baseline": "conform.vote.baseline",
    "conform.campaigns": "conform.resolve.campaigns",
    "conform.cluster_report": "conform.cluster.report",
    "conform.command": "cli.reports.conform",
    "conform.concurrent": "conform.cluster.concurrent",
    "conform.contents": "conform.cluster.contents",
    "conform.divergence": "conform.output.divergence",
    "conform.examination": "conform.port.examination",
    "conform.faults": "conform.cluster.faults",
    "conform.ghost": "conform.cluster.scenario_checker",
    "conform.hypotheses": "conform.operation.hypotheses",
    "conform.implementation": "conform.port.implementation",
    "conform.junit": "conform.output.junit",
    "conform.messages": "conform.port.messages",
    "conform.operation_case": "conform.operation.case",
    "conform.operation_inference": "conform.operation.inference",
    "conform.operation_questions": "conform.operation.generation",
    "conform.operation_rules": "conform.operation.rules",
    "conform.operations": "conform.operation.checker",
    "conform.over_vectors": "vectors.over_vectors",
    "conform.page": "conform.output.page",
    "conform.random_questions": "conform.resolve.random_cases",
    "conform.replay_command": "cli.reports.replay",
    "conform.report": "conform.output.report",
    "conform.rules": "decision.rules",
    "conform.saved_history": "conform.cluster.saved_history",
    "conform.scenario_questions": "conform.cluster.generation",
    "conform.scenario_rules": "conform.cluster.rules",
    "conform.scenarios": "conform.cluster.scenarios",
    "conform.shrinking": "conform.resolve.shrinking",
    "conform.smaller": "conform.resolve.shrinking",
    "conform.votes": "conform.vote.checker",
    "counterexamples": "operations.counterexamples",
    "evidence": "selfcheck.verify.evidence",
    "explanation": "decision.explanation",
    "exploration_report": "cli.reports.exploration",
    "findings_report": "cli.reports.findings",
    "found_again": "cli.reports.findings",
    "fuzz": "selfcheck.fuzz",
    "ledger": "selfcheck.claims.ledger",
    "options": "terminal.options",
    "picture": "operations.picture",
    "progress": "terminal.progress",
    "protocol_report": "findings.protocol",
    "prove_report": "cli.reports.prove",
    "reading": "records.reading",
    "record_kinds": "records.kinds",
    "recorded": "operations.recorded",
    "replay": "operations.replay",
    "reports": "cli.reports",
    "resolve_report": "cli.reports.resolve",
    "results": "operations.results",
    "run_record": "operations.recorder",
    "screen": "terminal.screen",
    "selfcheck.claims.evidence": "selfcheck.verify.evidence",
    "status": "terminal.status",
    "store": "cli.store",
    "teeth_report": "cli.reports.mutation",
    "telling_traces": "vectors.covering_traces",
    "trace_record": "operations.record",
    "trace_references": "operations.trace_references",
    "traces": "operations.kind",
    "vectors.kind": "decision.kind",
    "vectors.record": "decision.record",
    "verify": "selfcheck.verify",
    "words": "terminal.words",
}
"""The present name of each released module or package."""

RENAMED = {
    "cli.reports.claims": {
        "Standing": "ClaimStatus",
        "standings": "claim_statuses",
    },
    "cli.reports.conform_votes": {
        "CASES_PER_LIFE": "CASES_PER_EXAMPLE",
    },
    "cli.reports.mutation": {
        "fate_as_json": "result_as_json",
        "prove_teeth": "run_mutation_testing",
        "told": "describe_result",
    },
    "conform.cluster.scenario_checker": {
        "Breach": "Violation",
        "Ghost": "ScenarioChecker",
    },
    "conform.judging": {
        "Standing": "CaseResult",
    },
    "conform.operation.case": {
        "MOST_LOST": "MAX_LOST",
        "Performance": "OperationCase",
    },
    "conform.operation.checker": {
        "Performance": "OperationCase",
        "spoken": "wire_format",
    },
    "conform.operation.generation": {
        "good_days": "fault_free_cases",
    },
    "conform.operation.hypotheses": {
        "Said": "Transcript",
        "as_said": "normalized_reply",
        "said_by": "predicted_reply",
    },
    "conform.operation.inference": {
        "Heard": "Observation",
    },
    "conform.port.implementation": {
        "Misbehaved": "ProtocolError",
        "Misbehaviour": "ProtocolErrorKind",
    },
    "conform.port.messages": {
        "Came": "StepResult",
    },
    "conform.replaying": {
        "Fate": "ReplayOutcome",
    },
    "conform.resolve.random_cases": {
        "life": "run_call_sequence",
    },
    "conform.run": {
        "examine": "run_conformance",
    },
    "decision.rules": {
        "SENTENCES": "SINGLE_CALL_PROPERTIES",
    },
    "findings.original": {
        "broken_in_the_seed": "broken_in_the_original",
    },
    "findings.protocol": {
        "ingredients": "mechanisms",
        "the_seed_has": "mechanisms_of_the_original",
    },
    "operations.counterexamples": {
        "MOST_BAD": "MAX_BAD",
    },
    "operations.trace_references": {
        "MOST_DATA": "MAX_DATA",
    },
    "protocol.following": {
        "MOST_STATES": "MAX_STATES",
    },
    "protocol.record": {
        "MOST_WRITES": "MAX_WRITES",
    },
    "terminal.options": {
        "silence_option": "timeout_option",
    },
    "vectors.branches": {
        "NOBODY_IS_LATE": "NO_LATE_NODE",
    },
    "vectors.sets": {
        "BAD_DAYS": "RUNS_WITH_FAULTS",
        "MOST_ANSWERS": "MAX_ANSWERS",
    },
    "vectors.strength": {
        "Late": "TimeLimitExceeded",
        "Strength": "MutationScore",
    },
}
"""For each module, the present name of each released function, class or constant."""

SPLIT = {
    "cli.reports.findings": ["cli.reports._released", "findings.original"],
    "cli.reports.vote": ["cli.reports._released_vote"],
    "cli.store.directory": ["cli.store._released"],
    "cli.store.resync": ["cli.store._released"],
    "conform.cluster.scenario_checker": ["conform.cluster.contents"],
    "conform.operation.checker": ["conform.operation.case"],
    "conform.operation.generation": ["conform.operation._released"],
    "conform.output.junit": ["conform.output._released"],
    "conform.output.page": ["conform.output.pictures", "conform.output._released"],
    "conform.resolve.campaigns": ["conform.judging"],
    "findings.protocol": ["cli.reports._released"],
    "selfcheck.verify.defects": ["findings.original"],
    "vectors.covering_traces": ["vectors._released"],
}
"""For each module, the modules that now define some of its released names."""
