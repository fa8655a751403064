"""The rules of a merge, for every short chain of writes to one name."""

from itertools import pairwise, product

import pytest

from hammer2_models.replication.merging import Verdict, Write, droppable, verdicts

CONTENTS = (None, "a", "b", "c")
WRITES = [Write(*pair) for pair in product(CONTENTS, repeat=2)]


@pytest.mark.slow
@pytest.mark.parametrize("length", [1, 2, 3])
def test_a_merge_overwrites_nothing_unseen_and_drops_no_last_content(length):
    for writes, first in product(product(WRITES, repeat=length), CONTENTS):
        replaced = [following.base == write.content for write, following in pairwise(writes)] + [False]
        present = first
        for position, (write, verdict) in enumerate(zip(writes, verdicts(writes, first), strict=True)):
            if verdict is Verdict.APPLY:
                assert present in [earlier.base for earlier in writes[: position + 1]]
                present = write.content
            elif verdict is Verdict.SKIP:
                assert replaced[position] or write.content in (None, present)
        if all(replaced[:-1]) and first == writes[0].base:
            assert present == writes[-1].content


@pytest.mark.parametrize(("committed", "own", "count"), [("b", "b", 2), ("b", "a", 1), ("a", "c", 1), ("x", "c", 0)])
def test_a_batch_is_dropped_only_if_both_versions_have_it(committed, own, count):
    assert droppable(["a", "b", "c"], committed, own) == count
