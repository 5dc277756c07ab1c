"""The consent that release 0.3.0 stored as sentences still counts."""

import json

import pytest

from backends.journal.format import encode, read
from backends.model.consent import AcceptedLoss
from backends.model.loss import Loss, LossKind

SENTENCES = {
    "its disk vdb (/vm/a (old).img)": Loss(LossKind.DISK, "disk vdb", "/vm/a (old).img"),
    "all that was written to /vm/web.bak (disk vda)": Loss(LossKind.IMAGE, "vda", "/vm/web.bak"),
    "the current backing chain of its disk vda": Loss(LossKind.BACKING_CHAIN, "vda"),
    "the data of vda": Loss(LossKind.DISK_DATA, "vda"),
    "what was written to its local disk vda": Loss(LossKind.LOCAL_WRITES, "vda"),
    "its disk vda": Loss(LossKind.DEVICE, "disk vda"),
    "its tpm tpm-crb": Loss(LossKind.DEVICE, "tpm tpm-crb"),
    "the state of its TPM": Loss(LossKind.TPM),
    "its UEFI variables at a failover": Loss(LossKind.UEFI_VARIABLES),
    "the file it is saved to (snapshot)": Loss(LossKind.SAVE_FILE),
    "its connection to VLAN 100": Loss(LossKind.VLAN, source="VLAN 100"),
    "its unsaved data, and stays down": Loss(LossKind.KILLED),
    "its unsaved data if QEMU crashes": Loss(LossKind.CRASH),
}


def read_old(losses):
    intent = {"type": "intent", "kind": "restart", "vm": "web", "losses": losses}
    note = {"type": "note", "at": 0, "stage": "accepted", "text": "", "losses": losses}
    return read(f"{json.dumps(intent)}\n{json.dumps(note)}\n".encode()).entries


@pytest.mark.parametrize(("sentence", "lost"), SENTENCES.items())
def test_a_sentence_becomes_the_loss_that_it_names(sentence, lost):
    intent, note = read_old([f"web loses {sentence}"])
    assert intent.losses == note.losses == (AcceptedLoss("web", lost),)
    assert read(encode(intent)).entries == (intent,)


def test_an_unknown_sentence_accepts_nothing():
    assert [each.losses for each in read_old(["web loses everything"])] == [(), ()]
