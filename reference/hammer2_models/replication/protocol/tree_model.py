"""Resynchronization below the root as a model: actions, invariants and bounds.

``tree`` defines the actions. An *element* is the root, a directory or a leaf, and a *mask* the set of leaves that one
write changes. An equal tid *certifies* a subtree, so that a pass skips it, unless a *mark* says that it is half copied.
"""

from hammer2_models.replication.protocol import tree
from hammer2_models.replication.protocol.notation import SHOWN_OF_TREES
from hammer2_models.replication.protocol.tree import MIXED, Element, Tree, TreeSetup
from hammer2_models.transition_system import Action, Model, StepInvariant

ELEMENTS, MASKS = "elements", "masks"
PARENTS = (0, 0, 0, 1, 1, 2)
"""A root, two directories, two leaves in the first and one in the second."""
FIRST_LEAF = 3

DESCRIPTIONS = {
    "durable_mark": "an element that is being copied has a mark on the media",
    "compare_equal": "only an equal tid certifies a subtree, a higher one does not",
    "children_first": "a mark is removed only when the whole subtree is certified",
    "whole_flush": "a flush is atomic",
    "flush_between_writes": "a flush waits until a write to several leaves has finished",
    "mark_leaf": "a leaf is also marked while it is copied",
    "stamp_last": "a leaf gets its tid when its data is complete",
    "lower_tids": "a pass lowers the tid of an abandoned write",
}
"""The description of each mechanism."""

ACTIONS: tuple[Action[TreeSetup, Tree], ...] = (
    Action("Write", tree.write, (MASKS,), fair=False),
    Action("Apply", tree.apply, (ELEMENTS,), fair_over=ELEMENTS),
    Action("GoAstray", tree.go_astray, (ELEMENTS,), fault=True),
    Action("LoseSource", tree.lose_source, fault=True),
    Action("Crash", tree.crash, fault=True),
    Action("BeginPass", tree.begin_pass),
    Action("Descend", tree.descend, (ELEMENTS,), fair_over=ELEMENTS),
    Action("BeginCopy", tree.begin_copy, (ELEMENTS,), fair_over=ELEMENTS),
    Action("EndCopy", tree.end_copy, (ELEMENTS,), fair_over=ELEMENTS),
    Action("Certify", tree.certify, (ELEMENTS,), fair_over=ELEMENTS),
    Action("EndPass", tree.end_pass),
    Action("Interrupt", tree.interrupt, fault=True),
)
FLUSH: Action[TreeSetup, Tree] = Action("Flush", tree.flush)
FLUSH_ELEMENT: Action[TreeSetup, Tree] = Action("FlushElement", tree.flush_element, (ELEMENTS,), fair_over=ELEMENTS)


def tree_model(setup: TreeSetup) -> Model[TreeSetup, Tree]:
    """Build the model of one tree's resync for these bounds."""
    elements = len(setup.parents)
    leaves = elements - setup.first_leaf
    tids = setup.most_tids
    return Model(
        name="tree",
        setup=setup,
        initial=(Tree(elements=(Element(),) * elements),),
        sizes={ELEMENTS: elements, MASKS: 1 << leaves},
        ranges={
            "elements.tid": tids,
            "elements.content": MIXED,
            "elements.durable_tid": tids,
            "elements.durable_content": MIXED,
            "tids": tids,
            "history": (1 << tids * leaves) - 1,
            "astray": tids,
            "pending": (1 << leaves) - 1,
            "snapshot": tids,
            "copying": elements - 1,
        },
        actions=(*ACTIONS, FLUSH if setup.whole_flush else FLUSH_ELEMENT),
        invariants=(
            tree.an_unmarked_root_has_one_complete_version,
            tree.certified_subtrees_are_complete,
            tree.a_writable_target_is_up_to_date,
        ),
        step_invariants=(
            StepInvariant(tree.a_finished_pass_is_durable, only=("EndPass",)),
            StepInvariant(tree.losing_the_source_abandons_only_the_snapshot, only=("LoseSource",)),
        ),
        witnesses=(
            tree.a_mark_outlived_its_pass,
            tree.a_marked_directory_has_the_current_tid_and_a_stale_leaf,
            tree.a_pass_skips_a_subtree,
            tree.a_pass_was_overtaken_by_a_write,
            tree.a_leaf_copy_was_interrupted,
            tree.an_abandoned_write_was_rolled_back,
            tree.an_abandoned_write_was_partly_copied,
            tree.a_write_of_several_leaves_is_half_done,
        ),
        goal=tree.the_target_is_in_sync,
        shown=SHOWN_OF_TREES,
    )
