"""The Python API. Import its names from ``hammer2_cluster``, which loads them on first use."""

import logging

logging.getLogger("hammer2_cluster").addHandler(logging.NullHandler())
