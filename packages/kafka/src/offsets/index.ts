import type { Backend } from '../backend.js'
import type { GroupStore } from '../group-store.js'
import type { Handlers } from '../wire/index.js'
import { offsetCommit, offsetDelete } from './commit.js'
import { offsetFetch } from './fetch.js'
import type { Membership } from './parts.js'

export function offsetHandlers(backend: Backend, store: GroupStore, members: Membership): Handlers {
  const parts = { backend, store, members }
  return {
    OffsetCommit: (request, context) => offsetCommit(parts, request, context),
    OffsetFetch: (request, context) => offsetFetch(parts, request, context),
    OffsetDelete: (request, context) => offsetDelete(parts, request, context),
  }
}
