"""Contracts that are checked at run time only if the environment variable ICONTRACT_SLOW is set.

They are on small, frequently called functions, and `make verify` has CrossHair confirm them for all arguments.
"""

from functools import partial

import icontract

require = partial(icontract.require, enabled=icontract.SLOW)
ensure = partial(icontract.ensure, enabled=icontract.SLOW)
snapshot = partial(icontract.snapshot, enabled=icontract.SLOW)
