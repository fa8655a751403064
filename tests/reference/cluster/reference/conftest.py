"""A reference cluster for each test."""

import pytest

from hammer2_cluster.reference import ReferenceCluster


@pytest.fixture
def cluster():
    with ReferenceCluster(clients=3) as made:
        yield made
