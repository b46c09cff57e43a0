// A router that sends messages with the same key to the same actor.
import { defineRouter } from 'walrus-log'

/** @type {import('walrus-log').ActorDefinition<import('./counter.actor.js').Counter, import('walrus-log').RouterArgs<import('./counter.actor.js').Counter>>} */
const byWord = defineRouter({ by: { key: (_method, [share]) => Number(share) } })
export default byWord
