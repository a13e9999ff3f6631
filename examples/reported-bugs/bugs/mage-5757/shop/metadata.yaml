project_type: standalone
project_uuid: shop
help_improve_mage: false
