"""Run a port with one module replaced.

    mutated.py MODULE FILE PORT [ARGUMENT...]

FILE is loaded instead of MODULE.
"""

import sys
from importlib.util import module_from_spec, spec_from_file_location
from runpy import run_path

_, name, file, *rest = sys.argv
spec = spec_from_file_location(name, file)
assert spec is not None
assert spec.loader is not None
sys.modules[name] = module_from_spec(spec)
spec.loader.exec_module(sys.modules[name])
sys.argv[:] = rest
run_path(rest[0], run_name="__main__")
