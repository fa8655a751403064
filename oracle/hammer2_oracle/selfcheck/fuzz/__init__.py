"""``hammer2-cluster fuzz``: campaigns of stateful random testing."""
