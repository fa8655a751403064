"""The output of ``hammer2-cluster image``: a JSON object for each command, and the text made from that object.

Each ``*_json`` function converts results of ``hammer2_oracle.image``, and the matching ``*_text`` function reads only
that object. So the text cannot show a fact that ``--json`` lacks. A ``Finding`` here is a bad block with the paths that
it affects, not a defect of HAMMER2.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any, Final

from hammer2_oracle.image import Comparison, Damage, Difference, Entry, Finding, FsckReport, Image, Location, Lost, Pfs
from hammer2_oracle.image.comparison import KINDS
from hammer2_oracle.image.layout import ZONE_BYTES
from hammer2_oracle.image.partitions import WHOLE
from hammer2_oracle.terminal.words import listed
from hammer2_proofs.support.words import counted

Json = dict[str, Any]
SUBTYPES: Final = {1: " snapshot", 2: " automatic snapshot"}


def location_json(location: Location) -> Json:
    """Describe the partition that is read, and the rest of its disk."""
    return {
        "file": location.file,
        "partition": None if location.partition.name == WHOLE else location.partition.name,
        "offset": location.partition.start,
        "disk_damage": [str(damage) for damage in location.damage],
        "skipped": [{"partition": name, "content": content} for name, content in location.skipped],
    }


def _volume_name(volume: Json) -> str:
    return f"{volume['file']}, partition {volume['partition']}" if volume["partition"] else str(volume["file"])


def _image_name(report: Json) -> str:
    """Name an image, with the partitions that were read."""
    volumes = report.get("volumes", [])
    if any(volume["partition"] for volume in volumes):
        return " and ".join(map(_volume_name, volumes))
    return str(report["image"])


def _skipped_text(volume: Json) -> Iterator[str]:
    for partition in volume.get("skipped", []):
        yield f"not read: {volume['file']}, partition {partition['partition']} ({partition['content']})"


def info_json(image: Image) -> Json:
    """Describe the headers and the PFSs."""
    volume = image.volume
    current = image.volume.current
    root = volume.members[0]
    headers = [
        {
            "index": header.copy,
            "offset": header.copy * ZONE_BYTES,
            "mirror_tid": header.mirror_tid,
            "freemap_tid": header.freemap_tid,
            "valid": header in root.valid,
            "sums": header.sums,
            "problem": root.problem(header),
            "unwritten": root.unwritten(header),
        }
        for header in volume.headers
    ]
    return {
        "image": volume.name,
        "size": volume.size,
        "version": current.version if current else None,
        "fsid": current.fsid.hex() if current else None,
        "current_header": current.copy if current else None,
        "volumes": [location_json(member.location) | {"size": member.newest.volu_size} for member in volume.members],
        "headers": headers,
        "pfs": [_pfs_json(pfs) for pfs in image.filesystems.values()],
        "damage": [str(loss) for loss in image.lost],
    }


def _pfs_json(pfs: Pfs) -> Json:
    inode = pfs.root.inode
    ref = pfs.root.node.ref
    return {
        "name": pfs.name,
        "type": pfs.type,
        "subtype": inode.pfs_subtype,
        "cluster_id": pfs.cluster_id,
        "fsid": inode.pfs_fsid.hex(),
        "nmasters": inode.pfs_nmasters,
        "inode_counter": pfs.inode_counter,
        "modify_tid": ref.modify_tid,
        "mirror_tid": ref.mirror_tid,
    }


def info_text(info: Json) -> Iterator[str]:
    """Yield a line for the volume, each header and each PFS."""
    yield f"{info['image']}: HAMMER2 version {info['version'] or 'unknown'}, {info['size']:,} bytes"
    for number, entry in enumerate(info["volumes"]):
        if entry["partition"] or len(info["volumes"]) > 1:
            place = f", partition {entry['partition']} at byte {entry['offset']:,}" if entry["partition"] else ""
            yield f"volume {number}: {entry['file']}{place}, {entry['size']:,} bytes"
        yield from _skipped_text(entry)
        yield from (f"damaged: {damage}" for damage in entry.get("disk_damage", []))
    for entry in info["headers"]:
        if entry["unwritten"]:
            yield f"header {entry['index']}: not written since the volume was grown"
            continue
        state = "current" if entry["index"] == info["current_header"] else entry["problem"] or "valid"
        yield f"header {entry['index']}: mirror_tid {entry['mirror_tid']}, freemap_tid {entry['freemap_tid']}, {state}"
    for entry in info["pfs"]:
        numbers = ", ".join(f"{name} {entry[name]}" for name in ("nmasters", "modify_tid", "mirror_tid"))
        kind = entry["type"] + SUBTYPES.get(entry["subtype"], "")
        yield f"PFS {entry['name']}: {kind}, cluster id {entry['cluster_id']}, {numbers}"
    yield from (f"damaged: {damage}" for damage in info["damage"])
    if info["damage"] and sum(header["valid"] for header in info["headers"]) > 1:
        yield "image fsck looks for an older header whose tree is intact, which --header N reads"


def entry_json(pfs: Pfs, entry: Entry | Lost) -> Json:
    """Describe a path, or the damage that hides it."""
    if isinstance(entry, Lost):
        return {"path": entry.path, "damage": str(entry.damage)}
    try:
        link = {"target": pfs.target(entry)} if entry.inode.kind == "symlink" else {}
    except Damage as damage:
        return {"path": entry.path, "damage": str(damage)}
    fields = {name: getattr(entry.inode, name) for name in ("inum", "size", "mode", "nlinks", "mtime")}
    tids = {"modify_tid": entry.node.ref.modify_tid, "dirent_tid": entry.dirent and entry.dirent.ref.modify_tid}
    return {"path": entry.path, "type": entry.inode.kind} | fields | tids | link


def entry_text(entry: Json) -> str:
    """Return a line of a listing."""
    if "damage" in entry:
        return f"{'damaged':<27} {entry['path']}: {entry['damage']}"
    target = f" -> {entry['target']}" if "target" in entry else ""
    return f"{entry['type']:<9} {entry['mode']:04o} {entry['size']:>12} {entry['path']}{target}"


def fsck_json(name: str, report: FsckReport) -> Json:
    """Describe the bad blocks."""
    return {
        "image": name,
        "volumes": [location_json(location) for location in report.locations],
        "clean": bool(report.clean),
        "bad": [_finding_json(finding) for finding in report.findings],
        "unsupported": [_finding_json(finding) for finding in report.unsupported],
        "intact_header": report.intact_header,
        "blockrefs": report.blockrefs,
        "unchecked": report.unchecked,
        "interrupted": report.interrupted,
    }


def _finding_json(finding: Finding) -> Json:
    damage, pfs, inum, affected = finding
    ref = damage.ref
    block = {"type": ref.type_name, "key": ref.key, "offset": ref.offset, "bytes": ref.size} if ref else {}
    paths = [{"path": path, "part": part} for path, part in affected.items()]
    return {"place": damage.place, **block, "reason": damage.reason, "pfs": pfs, "inum": inum, "affected": paths}


def fsck_text(report: Json) -> Iterator[str]:
    """Yield each bad or unverified block with its paths, then the totals."""
    unsupported = report.get("unsupported", [])
    for finding in unsupported:
        yield from _finding_text(finding)
    for finding in report["bad"]:
        yield from _finding_text(finding)
        if finding["pfs"] is None and finding["place"].startswith("sroot"):
            yield "    / and everything below it, in each PFS stored there"
        elif finding["pfs"] is not None and not finding["affected"]:
            yield f"    PFS {finding['pfs']}: no path was found to inode {finding['inum'] or 'numbers in this block'}"
    if (older := report.get("intact_header")) is not None:
        yield f"The older tree of header {older} is intact, without the latest changes. Read it with --header {older}"
    disk_faults = 0
    for volume in report.get("volumes", []):
        yield from _skipped_text(volume)
        disk_faults += len(volume["disk_damage"])
    verdict = "clean" if report["clean"] else "damaged" if report["bad"] else "undecided"
    counts = [counted(report["blockrefs"], "blockref"), counted(len(report["bad"]) - disk_faults, "bad block")]
    if disk_faults:
        counts.append(f"{counted(disk_faults, 'fault')} in the disk's partitions or their table")
    others = {"without a check code": report["unchecked"], "with an unknown check method": len(unsupported)}
    counts += [f"{count:,} {kind}" for kind, count in others.items() if count]
    yield f"{_image_name(report)}: {verdict}; {', '.join(counts)}"


def _finding_text(finding: Json) -> Iterator[str]:
    block = f" ({finding['type']} at {finding['offset']:#x})" if "type" in finding else ""
    yield f"{finding['place']}{block}: {finding['reason']}"
    for lost in finding["affected"]:
        yield f"    PFS {finding['pfs']}: {lost['path']} {lost['part']}".rstrip()


def compare_json(names: Sequence[str], result: Comparison) -> Json:
    """Describe the cluster and each difference."""
    cluster = result.cluster
    return {
        "pfs": cluster.pfs,
        "agree": result.agree,
        "nodes": [
            {
                "image": names[index],
                "volumes": [location_json(location) for location in result.locations.get(index, [])],
            }
            | (_pfs_json(pfs) if pfs else {})
            for index, pfs in zip(cluster.images, cluster.members, strict=False)
        ],
        "nmasters": cluster.nmasters,
        "derivation": cluster.derivation,
        "quorum": cluster.quorum,
        "problems": cluster.problems,
        "paths": result.paths,
        "differences": [_difference_json(difference) for difference in result.differences],
        "unnoticed": result.unnoticed,
        "warnings": result.warnings,
        "interrupted": result.interrupted,
    }


def _difference_json(difference: Difference) -> Json:
    nodes = [
        {"state": state, "modify_tid": copy.tids[1] if copy.entry else None, "damage": copy.damage and str(copy.damage)}
        for state, copy in zip(difference.states, difference.copies, strict=True)
    ]
    votes = {
        "upstream": difference.upstream._asdict(),
        "repaired": difference.repaired._asdict(),
        "votes_differ": difference.votes_differ,
    }
    return {
        "path": difference.path,
        "kind": difference.kind,
        "fields": difference.fields,
        "quorum": difference.quorum,
        "nodes": nodes,
    } | votes


def compare_text(report: Json) -> Iterator[str]:
    """Yield the nodes, the differences with the worst kind first, and the totals."""
    labels = {node["name"] for node in report["nodes"] if "name" in node}
    for node, entry in enumerate(report["nodes"]):
        label = f" {entry['name']}" if "name" in entry and len(labels) > 1 else ""
        yield f"node {node}: {_image_name(entry)} ({entry.get('type', 'no PFS')}{label})"
    yield f"{counted(report['nmasters'], 'master')}, quorum {report['quorum']} ({report['derivation']})"
    yield from report["problems"]
    totals = Counter(difference["kind"] for difference in report["differences"])
    kinds = [kind for kind in KINDS if totals[kind]]
    for kind in kinds:
        yield f"{kind} ({KINDS[kind]}):"
        for entry in report["differences"]:
            if entry["kind"] == kind:
                yield from _difference_text(entry)
    if report.get("unnoticed"):
        yield _unnoticed_text(report)
    yield from (f"warning: {warning}" for warning in report.get("warnings", []))
    verdict = {True: "the replicas agree", False: "the replicas differ", None: "undecided"}[report["agree"]]
    counts = [counted(report["paths"], "path"), *(f"{totals[kind]:,} {kind}" for kind in kinds)]
    yield f"PFS {report['pfs']}: {verdict}; {', '.join(counts)}"


def _unnoticed_text(report: Json) -> str:
    nodes = report["unnoticed"]
    if len(nodes) == 1:
        subject = f"node {nodes[0]} differs although its root has"
    else:
        subject = f"nodes {listed([*map(str, nodes)])} differ although their roots have"
    return f"{subject} the quorum's tid {report['nodes'][nodes[0]]['modify_tid']}: resynchronization will never notice"


def _difference_text(difference: Json) -> Iterator[str]:
    quorum = ", ".join(map(str, difference["quorum"]))
    parts = [f"quorum {quorum}" if quorum else "no quorum"]
    for node, copy in enumerate(difference["nodes"]):
        parts.append(
            f"node {node} {copy['state']}" + ("" if copy["modify_tid"] is None else f" (tid {copy['modify_tid']})")
        )
    fields = f" [{', '.join(difference['fields'])}]" if difference["kind"] == "metadata" else ""
    yield f"  {difference['path']}{fields}: {'; '.join(parts)}"
    yield from (
        f"      node {node}: {node_copy['damage']}"
        for node, node_copy in enumerate(difference["nodes"])
        if node_copy["damage"]
    )
    is_read_despite_damage = difference["kind"] == "damaged" and difference["upstream"]["code"] == "OK"
    if difference["votes_differ"] or difference["kind"] == "conflict" or is_read_despite_damage:
        yield "      " + "; ".join(
            f"{semantics} vote: {_answer(difference[semantics])}" for semantics in ("upstream", "repaired")
        )


def _answer(answer: Json) -> str:
    return str(answer["code"]) if answer["focus"] is None else f"reads node {answer['focus']}"
