"""Chain calls as messages (L93-103). The operations run on ``LinkedChains`` unchanged.

    messages     the four kinds of message, and their encoding
    ends         the two ends of a link, which keep the client's mirrors of the node's chains up to date
    chains       the ChainLayer that sends each call over its chain's link
    engine       a reference cluster's links, within one process

Commit and resync cross no link: they use the nodes' volumes, and one control state that all nodes share.
"""
