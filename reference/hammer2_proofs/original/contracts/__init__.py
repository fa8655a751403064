"""Check the icontract contracts of hammer2_cluster with CrossHair."""
