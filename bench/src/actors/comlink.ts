import { createRequire } from 'node:module'
import type { MessagePort, Worker } from 'node:worker_threads'
import type * as Comlink from 'comlink'

// Comlink's ES modules are not marked as ESM for Node, and the types of its CommonJS build have no default export.
const require = createRequire(import.meta.url)
const nodeEndpoint: (port: MessagePort | Worker) => Comlink.Endpoint = require('comlink/dist/umd/node-adapter')

export const { expose, transfer, wrap } = require('comlink') as typeof Comlink
/** Adapts a Node port to comlink. */
export { nodeEndpoint }
