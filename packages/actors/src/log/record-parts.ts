// What code outside this package needs to interpret stored records. It is an entry of the bundle, and not part of the public API.

export { REDRIVEN_HEADER } from './read/batch.js'
export { CONTROL_HEADER } from './read/control-records.js'
export { unpack as unpackValue } from './values/msgpack.js'
