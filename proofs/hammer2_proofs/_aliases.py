"""Released names and their present locations. hammer2_spec/_compat.py makes the old names work."""

MOVED = {
    "apart": "support.isolation",
    "bulk": "original.decision.enumeration",
    "comparisons": "original.decision.comparisons",
    "compiled": "original.decision.compiled",
    "completeness": "original.decision.completeness",
    "contracts": "original.contracts",
    "counting": "original.decision.counting",
    "decision": "original.decision",
    "engines.explorer.equivalents": "replication.protocol.equivalents",
    "engines.explorer.folding": "replication.protocol.folding",
    "engines.explorer.models": "replication.protocol.models",
    "engines.explorer.teeth": "replication.protocol.mutation",
    "engines.explorer.verification": "replication.protocol.verification",
    "equivalence": "original.decision.equivalence",
    "examples": "original.decision.examples",
    "exchange": "original.decision.symmetry",
    "explorer": "engines.explorer",
    "expressions": "engines.smt.expressions",
    "induction": "original.decision.induction",
    "inputs": "original.decision.inputs",
    "interleavings": "original.interleavings",
    "kernel": "original.decision.kernel",
    "killers": "original.decision.killers",
    "lift": "engines.smt.lift",
    "matrix": "original.decision.matrix",
    "mutant_proof": "original.decision.mutant_proof",
    "mutants": "engines.mutation.mutants",
    "mutation": "engines.mutation",
    "mutation_operators": "engines.mutation.operators",
    "obligations": "engines.smt.obligations",
    "operations": "original.operations",
    "original.contracts.mutation": "hammer2_oracle.mutation._released_contracts",
    "original.operations.late": "original.operations._released",
    "original.operations.teeth": "original.operations.mutation",
    "property_proofs": "original.decision.property_proofs",
    "protocol": "replication.protocol",
    "protocol_ablations": "replication.protocol.ablations",
    "protocol_decisions": "replication.protocol.decisions",
    "protocol_findings": "replication.protocol.findings",
    "protocol_induction": "replication.protocol.induction",
    "rebinding": "support.rebinding",
    "replication.protocol.locking": "store.locking",
    "schedules": "store.schedules",
    "sizes": "original.decision.sizes",
    "smt": "engines.smt",
    "source": "engines.smt.source",
    "stateful": "store.stateful",
    "store.protocol": "replication.protocol",
    "store.schedules.planted": "store.schedules.injected_bugs",
    "store.schedules.teeth": "store.schedules.ablation",
    "store.stateful.audit": "store.stateful.simulator.audit",
    "store.stateful.checks.page": "store.stateful.checks.protocol",
    "store.stateful.clients": "store.stateful.rules.clients",
    "store.stateful.contents": "store.stateful.simulator.contents",
    "store.stateful.deployment": "store.stateful.simulator.deployment",
    "store.stateful.disks": "store.stateful._released",
    "store.stateful.drives": "store.stateful.simulator.drives",
    "store.stateful.events": "store.stateful.simulator.events",
    "store.stateful.faults": "store.stateful.rules.faults",
    "store.stateful.history": "store.stateful.simulator.history",
    "store.stateful.images": "store.stateful.simulator.images",
    "store.stateful.inspection": "store.stateful.rules.inspection",
    "store.stateful.network": "store.stateful.simulator.network",
    "store.stateful.operations": "store.stateful.rules.operations",
    "store.stateful.primitives": "store.stateful.simulator.primitives",
    "store.stateful.process": "store.stateful.simulator.process",
    "store.stateful.reads": "store.stateful.rules.reads",
    "store.stateful.run": "store.stateful.rules.run",
    "store.stateful.scheduler": "store.stateful.simulator.scheduler",
    "store.stateful.situations": "store.stateful.scenarios",
    "store.stateful.streams": "store.stateful.rules.streams",
    "store.stateful.tampering": "store.stateful.rules.tampering",
    "store.stateful.thresholds": "store.stateful.simulator.thresholds",
    "store.stateful.traffic": "store.stateful.rules.traffic",
    "store.stateful.world": "store.stateful.simulator.world",
    "store.survival": "replication.survival",
    "stored_matrix": "original.decision.stored_matrix",
    "survival": "replication.survival",
    "survivors": "engines.mutation.survivors",
    "sync": "upstream.sync",
    "teeth": "original.decision.mutation",
    "twin": "original.decision.naive",
    "values": "engines.smt.values",
    "vote": "upstream.vote",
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
    "engines.explorer.generate": {
        "MOST_CLAIMS": "MAX_CLAIMS",
        "MOST_STEP_INVARIANTS": "MAX_STEP_INVARIANTS",
    },
    "engines.explorer.machine": {
        "kept": "cached_object",
        "made": "compile_object",
        "place": "cache_path",
    },
    "engines.explorer.search": {
        "MOST_WORKERS": "MAX_WORKERS",
    },
    "engines.explorer.trace": {
        "TwinsDisagree": "ReplayMismatch",
    },
    "engines.explorer.workers": {
        "MOST_SPARE": "MAX_SPARE",
    },
    "engines.mutation.survivors": {
        "kept": "load_survivors",
    },
    "engines.smt.values": {
        "MOST_SHIFT_BIT": "MAX_SHIFT_BIT",
    },
    "hunt_survivors": {
        "MOST_SECONDS": "MAX_SECONDS",
    },
    "original.decision.examples": {
        "Judged": "Evaluation",
    },
    "original.decision.inputs": {
        "any_switches": "any_semantics",
    },
    "original.decision.matrix": {
        "of_the_seed": "check_original",
        "sentence": "summary_line",
    },
    "original.decision.mutation": {
        "Fate": "Classification",
        "MutantResult": "Classification",
        "Outcome": "ProofOutcome",
        "Teeth": "MutationTester",
    },
    "original.decision.naive": {
        "champion": "best_member",
        "spokesmen": "deciding_masters",
    },
    "original.decision.property_proofs": {
        "Standing": "PropertyStatus",
    },
    "original.operations.__main__": {
        "MOST_QUESTIONS": "MAX_QUESTIONS",
    },
    "original.operations.chain_model": {
        "MOST_MOVES": "MAX_MOVES",
    },
    "original.operations.judge": {
        "Heard": "LoggingRunner",
        "Nobody": "NullObserver",
    },
    "original.operations.mutation": {
        "Fate": "Trial",
        "MutantResult": "Trial",
        "PATIENCE_SECONDS": "MUTANT_SECONDS",
        "fate_of": "run_mutant",
        "fates_of": "run_all",
    },
    "original.operations.properties": {
        "MOST_BAD": "MAX_BAD",
        "TellingRun": "CoveringRun",
        "telling_runs": "covering_runs",
    },
    "original.operations.specialised": {
        "UNHEEDED": "IGNORED_KEYWORDS",
    },
    "replication.protocol.ablations": {
        "SEED_STEPS": "ORIGINAL_DEPTH",
        "seed_rows": "original_rows",
        "take_away": "ablate",
    },
    "replication.protocol.decisions": {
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
    "replication.protocol.findings": {
        "alone": "single_ablations",
        "asked": "describe_ablation",
        "complaints": "all_problems",
        "objections": "problems_of",
        "told": "format_row",
    },
    "replication.protocol.models": {
        "INGREDIENTS_OF": "MECHANISMS_OF",
    },
    "replication.protocol.mutation": {
        "Fate": "Trial",
        "MOST_STATES": "MAX_STATES",
        "MutantResult": "Trial",
    },
    "store.schedules.ablation": {
        "MOST_BAD": "MAX_BAD",
        "MOST_GUIDED_RUNS": "MAX_GUIDED_RUNS",
    },
    "store.schedules.guided": {
        "MOST_MOVES": "MAX_MOVES",
    },
    "store.schedules.judge": {
        "MOST_COUNTED": "MAX_COUNTED",
        "MOST_IN_A_STEP": "MAX_IN_A_STEP",
    },
    "store.schedules.walks": {
        "MOST_CHOICES": "MAX_CHOICES",
        "MOST_STEPS": "MAX_STEPS",
        "MOST_TURNS": "MAX_TURNS",
    },
    "store.schedules.world": {
        "MOST_CALLS": "MAX_CALLS",
    },
    "store.stateful.programs": {
        "SITUATIONS_PER_PROGRAM": "SCENARIOS_PER_PROGRAM",
    },
    "store.stateful.scenarios": {
        "Situation": "Scenario",
    },
    "store.stateful.simulator.history": {
        "Trouble": "FaultKind",
    },
    "store.stateful.simulator.scheduler": {
        "MOST_TURNS": "MAX_TURNS",
    },
    "support.isolation": {
        "apart": "in_subprocess",
    },
}
"""For each module, the present name of each released function, class or constant."""

SPLIT = {
    "engines.explorer.partition": ["engines.explorer.pool"],
    "engines.mutation.runner": ["support.workers"],
    "original.operations.judge": ["original.operations._released"],
    "original.operations.machine": ["original.operations.answers"],
    "original.operations.programs": ["original.operations._released"],
    "original.operations.search": ["original.operations._released"],
    "replication.protocol.mutation": ["replication.protocol._released"],
    "store.schedules.injected_bugs": ["store.schedules._released"],
    "store.stateful.programs": ["store.stateful._released"],
    "store.stateful.reach": ["store.stateful._released"],
    "store.stateful.system": ["store.stateful._released"],
}
"""For each module, the modules that now define some of its released names."""
