"""The invariants that the proof of each claim assumes, besides the claim itself before the step.

With all of them z3 is over ten times slower. A missing entry makes the proof fail, and no entry can make it invalid.
"""

from collections.abc import Callable, Mapping
from typing import Final

from hammer2_models.replication import survival as abstract
from hammer2_proofs.replication.survival import invariants as it

SUPPORT: Final[Mapping[Callable[..., bool], tuple[Callable[..., bool], ...]]] = {
    it.masters_hold_proposed_versions: (
        it.clients_hold_proposed_versions,
        it.proposals_belong_to_won_epochs,
        it.committed_versions_are_not_abandoned,
        it.the_newest_commit_has_the_known_writes,
        it.sessions_have_the_last_tid_of_their_epoch,
    ),
    it.clients_hold_proposed_versions: (
        it.masters_hold_proposed_versions,
        it.proposals_belong_to_won_epochs,
        it.committed_versions_are_not_abandoned,
        it.the_newest_commit_has_the_known_writes,
        it.sessions_have_the_last_tid_of_their_epoch,
    ),
    it.proposals_belong_to_won_epochs: (
        it.clients_hold_proposed_versions,
        it.sessions_have_the_last_tid_of_their_epoch,
    ),
    it.tids_are_passed_in_order: (),
    it.winning_abandons_unused_tids: (
        it.clients_hold_proposed_versions,
        it.proposals_belong_to_won_epochs,
        it.tids_are_passed_in_order,
    ),
    it.later_versions_contain_earlier_ones: (
        it.clients_hold_proposed_versions,
        it.proposals_belong_to_won_epochs,
        it.winning_abandons_unused_tids,
        it.sessions_have_the_last_tid_of_their_epoch,
    ),
    it.a_majority_refuses_each_abandoned_tid: (
        it.committed_versions_are_not_abandoned,
        it.filled_masters_keep_their_promises,
        it.disks_never_go_back,
        it.blank_masters_wait_for_a_commit,
        it.promises_bind_until_forgotten,
    ),
    it.a_majority_stored_each_committed_tid: (it.confirmed_versions_were_stored,),
    it.committed_versions_are_not_abandoned: (
        it.clients_hold_proposed_versions,
        it.a_majority_refuses_each_abandoned_tid,
        it.a_majority_stored_each_committed_tid,
        it.promises_bind_until_forgotten,
        it.confirmed_versions_were_stored,
    ),
    it.the_newest_commit_has_the_known_writes: (
        it.clients_hold_proposed_versions,
        it.proposals_belong_to_won_epochs,
        it.later_versions_contain_earlier_ones,
        it.a_majority_refuses_each_abandoned_tid,
        it.committed_versions_are_not_abandoned,
        it.sessions_have_the_last_tid_of_their_epoch,
        it.confirmed_versions_were_stored,
    ),
    it.filled_masters_keep_their_promises: (
        it.masters_hold_proposed_versions,
        it.committed_versions_are_not_abandoned,
        it.disks_never_go_back,
        it.blank_masters_wait_for_a_commit,
        it.a_refill_is_newer_than_the_lost_disk,
        it.promises_bind_until_forgotten,
    ),
    it.disks_never_go_back: (
        it.masters_hold_proposed_versions,
        it.committed_versions_are_not_abandoned,
        it.blank_masters_wait_for_a_commit,
        it.a_refill_is_newer_than_the_lost_disk,
    ),
    it.blank_masters_wait_for_a_commit: (
        it.the_newest_commit_has_the_known_writes,
        it.disks_never_go_back,
        it.sessions_build_on_commits,
    ),
    it.a_refill_is_newer_than_the_lost_disk: (
        it.clients_hold_proposed_versions,
        it.proposals_belong_to_won_epochs,
        it.winning_abandons_unused_tids,
        it.later_versions_contain_earlier_ones,
        it.disks_never_go_back,
        it.blank_masters_wait_for_a_commit,
        it.masters_are_bound_to_won_epochs,
        it.elections_know_of_later_disks,
        it.sessions_have_the_last_tid_of_their_epoch,
    ),
    it.masters_are_bound_to_won_epochs: (),
    it.promises_bind_until_forgotten: (it.disks_never_go_back,),
    it.elections_know_of_later_disks: (it.filled_masters_keep_their_promises,),
    it.promises_are_exclusive: (it.promises_bind_until_forgotten,),
    it.a_forgotten_promise_spoils_its_majority: (
        it.masters_hold_proposed_versions,
        it.proposals_belong_to_won_epochs,
        it.a_majority_stored_each_committed_tid,
        it.disks_never_go_back,
        it.blank_masters_wait_for_a_commit,
        it.promises_bind_until_forgotten,
        it.elections_know_of_later_disks,
        it.sessions_have_the_last_tid_of_their_epoch,
    ),
    it.a_majority_refuses_each_won_epoch: (it.filled_masters_keep_their_promises, it.promises_are_exclusive),
    it.sessions_have_distinct_epochs: (
        it.clients_hold_proposed_versions,
        it.proposals_belong_to_won_epochs,
        it.sessions_have_the_last_tid_of_their_epoch,
    ),
    it.sessions_have_the_last_tid_of_their_epoch: (
        it.clients_hold_proposed_versions,
        it.proposals_belong_to_won_epochs,
        it.sessions_have_distinct_epochs,
    ),
    it.sessions_build_on_commits: (),
    it.confirmed_versions_were_stored: (it.disks_never_go_back,),
    it.a_majority_confirms_no_stale_read: (
        it.proposals_belong_to_won_epochs,
        it.a_majority_stored_each_committed_tid,
        it.committed_versions_are_not_abandoned,
        it.the_newest_commit_has_the_known_writes,
        it.disks_never_go_back,
        it.sessions_have_the_last_tid_of_their_epoch,
    ),
    it.a_majority_keeps_its_promise_to_the_winner: (
        it.clients_hold_proposed_versions,
        it.later_versions_contain_earlier_ones,
        it.committed_versions_are_not_abandoned,
        it.a_forgotten_promise_spoils_its_majority,
    ),
    it.the_winners_epoch_is_new: (it.elections_know_of_later_disks, it.a_majority_refuses_each_won_epoch),
    abstract.known_writes_survive: (
        it.masters_hold_proposed_versions,
        it.later_versions_contain_earlier_ones,
        it.a_majority_stored_each_committed_tid,
        it.committed_versions_are_not_abandoned,
        it.the_newest_commit_has_the_known_writes,
        it.disks_never_go_back,
    ),
    abstract.committed_versions_are_nested: (
        it.clients_hold_proposed_versions,
        it.later_versions_contain_earlier_ones,
        it.a_majority_refuses_each_abandoned_tid,
        it.committed_versions_are_not_abandoned,
        it.the_newest_commit_has_the_known_writes,
        it.confirmed_versions_were_stored,
    ),
    abstract.reads_return_earlier_writes: (
        it.clients_hold_proposed_versions,
        it.later_versions_contain_earlier_ones,
        it.committed_versions_are_not_abandoned,
        it.a_majority_confirms_no_stale_read,
    ),
    it.committed_versions_form_a_chain: (
        it.later_versions_contain_earlier_ones,
        it.committed_versions_are_not_abandoned,
    ),
    it.equal_tids_have_equal_writes: (it.masters_hold_proposed_versions, it.clients_hold_proposed_versions),
    it.a_majority_stored_a_known_write: (it.a_majority_stored_each_committed_tid,),
    it.no_seen_master_has_gone_back: (it.disks_never_go_back,),
    it.later_versions_have_a_known_write: (
        it.masters_hold_proposed_versions,
        it.later_versions_contain_earlier_ones,
        it.committed_versions_are_not_abandoned,
    ),
}
