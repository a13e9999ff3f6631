"""Makes an invoice of each order."""

from typing import Any

# Mage provides its own decorator when it runs the block.
if "transformer" not in globals():
    from mage_ai.data_preparation.decorators import transformer


@transformer
def bill(orders: list[dict[str, Any]], *_args: object, **_kwargs: object) -> list[dict[str, Any]]:
    return [{"order": order["id"], "total": order["amount"]} for order in orders]
