"""Released names and their present locations. hammer2_spec/_compat.py makes the old names work."""

MOVED = {
    "apart": "support.isolation",
    "bulk": "decision.enumeration",
    "comparisons": "decision.comparisons",
    "compiled": "decision.compiled",
    "completeness": "decision.completeness",
    "counting": "decision.counting",
    "equivalence": "decision.equivalence",
    "examples": "decision.examples",
    "exchange": "decision.symmetry",
    "explorer.equivalents": "protocol.equivalents",
    "explorer.folding": "protocol.folding",
    "explorer.models": "protocol.models",
    "explorer.teeth": "protocol.mutation",
    "explorer.verification": "protocol.verification",
    "expressions": "smt.expressions",
    "induction": "decision.induction",
    "inputs": "decision.inputs",
    "kernel": "decision.kernel",
    "killers": "decision.killers",
    "lift": "smt.lift",
    "matrix": "decision.matrix",
    "mutant_proof": "decision.mutant_proof",
    "mutants": "mutation.mutants",
    "mutation_operators": "mutation.operators",
    "obligations": "smt.obligations",
    "operations.teeth": "operations.mutation",
    "property_proofs": "decision.property_proofs",
    "protocol_ablations": "protocol.ablations",
    "protocol_decisions": "protocol.decisions",
    "protocol_findings": "protocol.findings",
    "protocol_induction": "protocol.induction",
    "rebinding": "support.rebinding",
    "schedules.planted": "schedules.injected_bugs",
    "schedules.teeth": "schedules.ablation",
    "sizes": "decision.sizes",
    "source": "smt.source",
    "stateful.audit": "stateful.simulator.audit",
    "stateful.checks.page": "stateful.checks.protocol",
    "stateful.clients": "stateful.rules.clients",
    "stateful.contents": "stateful.simulator.contents",
    "stateful.deployment": "stateful.simulator.deployment",
    "stateful.disks": "stateful._released",
    "stateful.drives": "stateful.simulator.drives",
    "stateful.events": "stateful.simulator.events",
    "stateful.faults": "stateful.rules.faults",
    "stateful.history": "stateful.simulator.history",
    "stateful.images": "stateful.simulator.images",
    "stateful.inspection": "stateful.rules.inspection",
    "stateful.network": "stateful.simulator.network",
    "stateful.operations": "stateful.rules.operations",
    "stateful.primitives": "stateful.simulator.primitives",
    "stateful.process": "stateful.simulator.process",
    "stateful.reads": "stateful.rules.reads",
    "stateful.run": "stateful.rules.run",
    "stateful.scheduler": "stateful.simulator.scheduler",
    "stateful.situations": "stateful.scenarios",
    "stateful.streams": "stateful.rules.streams",
    "stateful.tampering": "stateful.rules.tampering",
    "stateful.thresholds": "stateful.simulator.thresholds",
    "stateful.traffic": "stateful.rules.traffic",
    "stateful.world": "stateful.simulator.world",
    "stored_matrix": "decision.stored_matrix",
    "survivors": "mutation.survivors",
    "teeth": "decision.mutation",
    "twin": "decision.naive",
    "values": "smt.values",
}
"""The present name of each released module or package."""

RENAMED = {
    "c_prover.compiler": {
        "MOST_MEMORY": "MAX_MEMORY",
        "MOST_MISSING": "MAX_MISSING",
        "MOST_OUTPUT": "MAX_OUTPUT",
        "MOST_PARENTS": "MAX_PARENTS",
    },
    "c_prover.directives": {
        "MOST_DEPTH": "MAX_DEPTH",
    },
    "c_prover.expressions": {
        "MOST_INSTRUCTIONS": "MAX_INSTRUCTIONS",
    },
    "c_prover.machine": {
        "MOST_ROUNDS": "MAX_ROUNDS",
        "MOST_STEPS": "MAX_STEPS",
    },
    "c_prover.propositional": {
        "MOST_ALTERNATIVES": "MAX_ALTERNATIVES",
        "MOST_LEMMAS": "MAX_LEMMAS",
        "MOST_ORDERED": "MAX_ORDERED",
        "MOST_THRESHOLDS": "MAX_THRESHOLDS",
    },
    "c_prover.tokens": {
        "MOST_BYTES": "MAX_BYTES",
        "MOST_TOKENS": "MAX_TOKENS",
    },
    "c_prover.typing_rules": {
        "MOST_ELEMENTS": "MAX_ELEMENTS",
    },
    "c_prover.words": {
        "MOST_ALTERNATIVES": "MAX_ALTERNATIVES",
    },
    "decision.examples": {
        "Judged": "Evaluation",
    },
    "decision.matrix": {
        "of_the_seed": "check_original",
        "sentence": "summary_line",
    },
    "decision.mutation": {
        "Fate": "Classification",
        "MutantResult": "Classification",
        "Outcome": "ProofOutcome",
        "Teeth": "MutationTester",
    },
    "decision.naive": {
        "champion": "best_member",
        "spokesmen": "deciding_masters",
    },
    "decision.property_proofs": {
        "Standing": "PropertyStatus",
    },
    "explorer.generate": {
        "MOST_CLAIMS": "MAX_CLAIMS",
        "MOST_STEP_INVARIANTS": "MAX_STEP_INVARIANTS",
    },
    "explorer.machine": {
        "kept": "cached_object",
        "made": "compile_object",
        "place": "cache_path",
    },
    "explorer.search": {
        "MOST_WORKERS": "MAX_WORKERS",
    },
    "explorer.trace": {
        "TwinsDisagree": "ReplayMismatch",
    },
    "explorer.workers": {
        "MOST_SPARE": "MAX_SPARE",
    },
    "hunt_survivors": {
        "MOST_SECONDS": "MAX_SECONDS",
    },
    "mutation.survivors": {
        "kept": "load_survivors",
    },
    "operations.chain_model": {
        "MOST_MOVES": "MAX_MOVES",
    },
    "operations.judge": {
        "Heard": "LoggingRunner",
        "Nobody": "NullObserver",
    },
    "operations.mutation": {
        "Fate": "Trial",
        "MutantResult": "Trial",
        "PATIENCE_SECONDS": "MUTANT_SECONDS",
        "fate_of": "run_mutant",
        "fates_of": "run_all",
    },
    "operations.properties": {
        "MOST_BAD": "MAX_BAD",
        "TellingRun": "CoveringRun",
        "telling_runs": "covering_runs",
    },
    "operations.specialised": {
        "UNHEEDED": "IGNORED_KEYWORDS",
    },
    "protocol.ablations": {
        "SEED_STEPS": "ORIGINAL_DEPTH",
        "seed_rows": "original_rows",
        "take_away": "ablate",
    },
    "protocol.decisions": {
        "LETS": "ALLOWS",
        "SEED_ALLOWS": "ORIGINAL_ALLOWS",
        "SEED_DENIES": "ORIGINAL_DENIES",
        "SEED_LACKS": "ORIGINAL_LACKS",
        "SENTENCES": "PROPERTIES",
        "a_quorum_answers_a_read_as_the_decision_says": "hard_reads_agree_with_resolve",
        "a_write_may_begin_where_the_decision_allows_it": "write_access_agrees_with_resolve",
        "like_the_seed": "with_original_defects",
        "msynced_and_ssynced_are_those_that_are_decided": "synced_flags_agree_with_resolve",
        "so_it_is_in_the_seed": "hard_reads_agree_with_the_original_resolve",
        "the_focus_is_the_one_that_is_decided": "the_focus_agrees_with_resolve",
        "what_the_decision_lets_be_read_has_everything_acknowledged": "the_read_focus_has_all_acknowledged_writes",
    },
    "protocol.findings": {
        "alone": "single_ablations",
        "asked": "describe_ablation",
        "complaints": "all_problems",
        "objections": "problems_of",
        "told": "format_row",
    },
    "protocol.models": {
        "INGREDIENTS_OF": "MECHANISMS_OF",
    },
    "protocol.mutation": {
        "Fate": "Trial",
        "MOST_STATES": "MAX_STATES",
        "MutantResult": "Trial",
    },
    "schedules.ablation": {
        "MOST_BAD": "MAX_BAD",
        "MOST_GUIDED_RUNS": "MAX_GUIDED_RUNS",
    },
    "schedules.guided": {
        "MOST_MOVES": "MAX_MOVES",
    },
    "schedules.injected_bugs": {
        "Plant": "InjectedBug",
    },
    "schedules.judge": {
        "MOST_COUNTED": "MAX_COUNTED",
        "MOST_IN_A_STEP": "MAX_IN_A_STEP",
    },
    "schedules.walks": {
        "MOST_CHOICES": "MAX_CHOICES",
        "MOST_STEPS": "MAX_STEPS",
        "MOST_TURNS": "MAX_TURNS",
    },
    "schedules.world": {
        "MOST_CALLS": "MAX_CALLS",
    },
    "smt.values": {
        "MOST_SHIFT_BIT": "MAX_SHIFT_BIT",
    },
    "operations.__main__": {
        "MOST_QUESTIONS": "MAX_QUESTIONS",
    },
    "stateful.programs": {
        "SITUATIONS_PER_PROGRAM": "SCENARIOS_PER_PROGRAM",
    },
    "stateful.scenarios": {
        "Situation": "Scenario",
    },
    "stateful.simulator.history": {
        "Trouble": "FaultKind",
    },
    "stateful.simulator.scheduler": {
        "MOST_TURNS": "MAX_TURNS",
    },
    "support.isolation": {
        "apart": "in_subprocess",
    },
}
"""For each module, the present name of each released function, class or constant."""

SPLIT = {
    "explorer.partition": ["explorer.pool"],
    "stateful.programs": ["stateful._released"],
    "stateful.reach": ["stateful._released"],
    "stateful.system": ["stateful._released"],
}
"""For each module, the modules that now define some of its released names."""
