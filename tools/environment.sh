#!/bin/sh
# Choose the interpreter, check its version, and run environment.py with it.
# The first argument is passed on. The others name the interpreter; by default that of .venv if it works, else python3.
scope=$1
shift
if [ $# = 0 ]; then
    if .venv/bin/python -c '' 2> /dev/null; then set -- .venv/bin/python; else set -- python3; fi
fi
if ! "$@" -c 'import sys; sys.exit(sys.version_info < (3, 14))' 2> /dev/null; then
    found=$("$@" -c 'import platform; print("Python " + platform.python_version())' 2> /dev/null) || found="not there"
    echo "hammer2-cluster needs Python 3.14 or newer, and \"$*\" is $found: try make PYTHON=python3.14, or the path of one" >&2
    exit 2
fi
exec "$@" tools/environment.py "$scope"
