// Exports for code outside this package that interprets stored records. They are not public API.

export { QUEUE_HEADER } from './queue/protocol/messages.js'
export { REDRIVEN_HEADER } from './read/batch.js'
export { CONTROL_HEADER } from './read/control-records.js'
export { CopiedHeaders } from './values/codec.js'
export { pack as packValue, unpack as unpackValue } from './values/msgpack.js'
export { isJsonTooDeep } from './values/nesting.js'
