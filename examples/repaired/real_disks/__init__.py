"""The plain port on image files. Start with ``Images.create``.

From the top down: images.py has the files on the host, files.py the calls of a user, and inodes.py their format.
chains.py is the port's ``Below`` and nodes.py its ``Disks``, with copying.py. link.py has the deadline and the fence.
"""

from real_disks.files import WritesLost
from real_disks.images import Images

__all__ = ["Images", "WritesLost"]
