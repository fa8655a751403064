"""Released names and their present locations. hammer2_spec/_compat.py describes the notation."""

from hammer2_spec._compat import moves

MOVED = moves({
    "decision": "bulk=enumeration comparisons compiled completeness counting equivalence examples exchange=symmetry "
    "induction inputs kernel killers matrix mutant_proof property_proofs sizes stored_matrix teeth=mutation "
    "twin=naive",
    "mutation": "mutants mutation_operators=operators survivors",
    "operations": "operations.teeth=mutation",
    "protocol": "explorer.equivalents explorer.folding explorer.models explorer.teeth=mutation explorer.verification "
    "protocol_ablations=ablations protocol_decisions=decisions protocol_findings=findings "
    "protocol_induction=induction",
    "schedules": "schedules.planted=injected_bugs schedules.teeth=ablation",
    "smt": "expressions lift obligations source values",
    "stateful": "stateful.disks=_released",
    "support": "apart=isolation rebinding",
})  # fmt: skip

RENAMED = {
    "decision.examples": "Judged=Evaluation",
    "decision.matrix": "of_the_seed=check_original sentence=summary_line",
    "decision.mutation": "Teeth=MutationTester Fate=Classification MutantResult=Classification Outcome=ProofOutcome",
    "decision.naive": "spokesmen=deciding_masters champion=best_member",
    "decision.property_proofs": "Standing=PropertyStatus",
    "explorer.machine": "made=compile_object kept=cached_object place=cache_path",
    "explorer.partition": "+explorer.pool",
    "explorer.trace": "TwinsDisagree=ReplayMismatch",
    "mutation.survivors": "kept=load_survivors",
    "operations.judge": "Nobody=NullObserver Heard=LoggingRunner",
    "operations.mutation": "Fate=Trial fate_of=run_mutant fates_of=run_all PATIENCE_SECONDS=MUTANT_SECONDS "
    "MutantResult=Trial",
    "operations.properties": "TellingRun=CoveringRun telling_runs=covering_runs",
    "operations.specialised": "UNHEEDED=IGNORED_KEYWORDS",
    "protocol.ablations": "SEED_STEPS=ORIGINAL_DEPTH take_away=ablate seed_rows=original_rows",
    "protocol.decisions": "a_quorum_answers_a_read_as_the_decision_says=hard_reads_agree_with_resolve "
    "so_it_is_in_the_seed=hard_reads_agree_with_the_original_resolve "
    "what_the_decision_lets_be_read_has_everything_acknowledged=the_read_focus_has_all_acknowledged_writes "
    "a_write_may_begin_where_the_decision_allows_it=write_access_agrees_with_resolve "
    "the_focus_is_the_one_that_is_decided=the_focus_agrees_with_resolve "
    "msynced_and_ssynced_are_those_that_are_decided=synced_flags_agree_with_resolve "
    "like_the_seed=with_original_defects SENTENCES=PROPERTIES LETS=ALLOWS SEED_DENIES=ORIGINAL_DENIES "
    "SEED_ALLOWS=ORIGINAL_ALLOWS SEED_LACKS=ORIGINAL_LACKS",
    "protocol.findings": "objections=problems_of complaints=all_problems alone=single_ablations "
    "asked=describe_ablation told=format_row",
    "protocol.models": "INGREDIENTS_OF=MECHANISMS_OF",
    "protocol.mutation": "Fate=Trial MutantResult=Trial",
    "schedules.injected_bugs": "Plant=InjectedBug",
    "stateful.programs": "+stateful._released",
    "stateful.reach": "+stateful._released",
    "stateful.system": "+stateful._released",
    "support.isolation": "apart=in_subprocess",
}
