// A router that sends each message to the least loaded splitter.
import { defineRouter } from 'walrus-log'

/** @type {import('walrus-log').ActorDefinition<import('./splitter.actor.js').Splitter, import('walrus-log').RouterArgs<import('./splitter.actor.js').Splitter>>} */
const splitters = defineRouter({ by: 'least-loaded' })
export default splitters
