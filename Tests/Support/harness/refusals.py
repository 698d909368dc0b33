"""Requests that the server is expected to refuse."""

import pytest

from .matrix import Refused


def refusal(call, *arguments):
    """Returns the `Refused` error that the call must raise."""
    with pytest.raises(Refused) as refused:
        call(*arguments)
    return refused.value


def is_locked(client):
    """Returns whether the server refuses the client because its account is locked."""
    try:
        client.get("/_matrix/client/v3/account/whoami")
    except Refused as refused:
        assert refused.errcode == "M_USER_LOCKED", refused
        return True
    return False


def token_refusal(request):
    """Returns the error body if the request fails with M_UNKNOWN_TOKEN, or None if it succeeds."""
    try:
        request()
    except Refused as refused:
        assert (refused.status, refused.errcode) == (401, "M_UNKNOWN_TOKEN"), refused
        return refused.response_body
    return None
