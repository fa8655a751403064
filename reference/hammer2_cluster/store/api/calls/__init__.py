"""The work behind the calls of ``Cluster`` that change or download files."""
