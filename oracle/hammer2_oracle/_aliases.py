"""Released names and their present locations. hammer2_spec/_compat.py describes the notation."""

from hammer2_spec._compat import moves

MOVED = moves({
    "cli": "commands reports store",
    "cli.commands": "cli.store.failure_commands=store_failures cli.store.options=store_options",
    "cli.reports": "check_report=check claims_report=claims cli.commands.conform_run=conform "
    "cli.commands.conform_votes cli.commands.replay_run=replay conform.command=conform conform.replay_command=replay "
    "exploration_report=exploration findings_report=findings found_again=findings prove_report=prove "
    "cli.reports.reproduce=findings resolve_report=resolve teeth_report=mutation",
    "cli.store": "cli.store.replace=_released",
    "conform.cluster": "conform.cluster_report=report conform.concurrent conform.contents conform.faults "
    "conform.ghost=scenario_checker conform.saved_history conform.scenario_questions=generation "
    "conform.scenario_rules=rules conform.scenarios",
    "conform.operation": "conform.hypotheses conform.operation_case=case conform.operation_inference=inference "
    "conform.operation_questions=generation conform.operation_rules=rules conform.operations=checker",
    "conform.output": "conform.divergence conform.junit conform.page conform.report",
    "conform.port": "conform.examination conform.implementation conform.messages",
    "conform.resolve": "conform.campaigns conform.random_questions=random_cases conform.shrinking "
    "conform.smaller=shrinking",
    "conform.vote": "conform.baseline conform.votes=checker",
    "decision": "conform.rules explanation vectors.kind vectors.record",
    "findings": "protocol_report=protocol cli.reports.protocol",
    "hammer2_cluster.api": "cli.store.failures=notes cli.store.timed_device",
    "operations": "changes counterexamples picture recorded replay results run_record=recorder trace_record=record "
    "trace_references traces=kind",
    "records": "check conditions=branch_coverage reading record_kinds=kinds",
    "selfcheck": "claims fuzz verify",
    "selfcheck.claims": "evidence ledger",
    "terminal": "options progress screen status words",
    "vectors": "conform.over_vectors telling_traces=covering_traces",
})  # fmt: skip

RENAMED = {
    "cli.reports.claims": "Standing=ClaimStatus standings=claim_statuses",
    "cli.reports.conform_votes": "CASES_PER_LIFE=CASES_PER_EXAMPLE",
    "cli.reports.findings": "+cli.reports._released +findings.original",
    "cli.reports.mutation": "prove_teeth=run_mutation_testing told=describe_result fate_as_json=result_as_json",
    "cli.reports.vote": "+cli.reports._released_vote",
    "cli.store.directory": "+cli.store._released",
    "cli.store.resync": "+cli.store._released",
    "conform.cluster.scenario_checker": "Ghost=ScenarioChecker Breach=Violation +conform.cluster.contents",
    "conform.judging": "Standing=CaseResult",
    "conform.operation.case": "Performance=OperationCase",
    "conform.operation.checker": "spoken=wire_format Performance=OperationCase +conform.operation.case",
    "conform.operation.generation": "good_days=fault_free_cases Day=Run",
    "conform.operation.hypotheses": "said_by=predicted_reply as_said=normalized_reply Said=Transcript",
    "conform.operation.inference": "Heard=Observation",
    "conform.output.junit": "+conform.output._released",
    "conform.output.page": "+conform.output.pictures +conform.output._released",
    "conform.port.implementation": "Misbehaved=ProtocolError Misbehaviour=ProtocolErrorKind",
    "conform.port.messages": "Came=StepResult",
    "conform.replaying": "Fate=ReplayOutcome",
    "conform.resolve.campaigns": "+conform.judging",
    "conform.resolve.random_cases": "life=run_call_sequence",
    "conform.run": "examine=run_conformance",
    "decision.rules": "SENTENCES=SINGLE_CALL_PROPERTIES",
    "findings.original": "broken_in_the_seed=broken_in_the_original",
    "findings.protocol": "the_seed_has=mechanisms_of_the_original ingredients=mechanisms +cli.reports._released",
    "selfcheck.verify.defects": "+findings.original",
    "terminal.options": "silence_option=timeout_option",
    "vectors.branches": "NOBODY_IS_LATE=NO_LATE_NODE",
    "vectors.covering_traces": "telling_runs=covering_runs telling_records=covering_recordings "
    "telling_performances=covering_operations",
    "vectors.sets": "BAD_DAYS=RUNS_WITH_FAULTS",
    "vectors.strength": "Strength=MutationScore Late=TimeLimitExceeded",
}
