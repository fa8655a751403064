"""The decorators with which earlier releases declared costly contracts."""

from functools import partial

from hammer2_cluster.core import contracts

require = partial(contracts.require, costly=True)
ensure = partial(contracts.ensure, costly=True)
snapshot = partial(contracts.snapshot, costly=True)
