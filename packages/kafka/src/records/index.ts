import type { Backend } from '../backend.js'
import type { Handlers } from '../wire/index.js'
import { fetchHandler } from './fetch.js'
import { deleteRecordsHandler, listOffsetsHandler, offsetForLeaderEpochHandler } from './partition-offsets.js'
import { initProducerIdHandler, produceHandler } from './produce.js'

export { findRedriven } from './redriven-letters.js'
export { NO_TRANSACTIONS } from './refusal.js'
export { visibleEnd } from './visible-end.js'

export function recordHandlers(backend: Backend): Handlers {
  return {
    Produce: produceHandler(backend),
    Fetch: fetchHandler(backend),
    ListOffsets: listOffsetsHandler(backend),
    InitProducerId: initProducerIdHandler(backend),
    OffsetForLeaderEpoch: offsetForLeaderEpochHandler(backend),
    DeleteRecords: deleteRecordsHandler(backend),
  }
}
