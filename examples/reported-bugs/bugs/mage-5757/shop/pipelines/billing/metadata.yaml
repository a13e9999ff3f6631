# Turns orders into invoices with a streaming pipeline of Mage.
name: billing
uuid: billing
type: streaming
blocks:
  - name: orders
    uuid: orders
    type: data_loader
    language: yaml
    upstream_blocks: []
    downstream_blocks: [bill]
  - name: bill
    uuid: bill
    type: transformer
    language: python
    upstream_blocks: [orders]
    downstream_blocks: [invoices]
  - name: invoices
    uuid: invoices
    type: data_exporter
    language: python
    upstream_blocks: [bill]
    downstream_blocks: []
