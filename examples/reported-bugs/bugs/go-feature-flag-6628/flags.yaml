discount:
  variations:
    granted: true
    denied: false
  defaultRule:
    variation: granted
