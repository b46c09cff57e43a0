/** The driver process for all peers that run in Node (see `protocol.ts`). Arguments: the engine's name, and the path of the assignment. */
import { Conversation } from './conversation.js'
import { runProducers } from './producers.js'

const [engineName, assignmentPath] = process.argv.slice(2)
const conversation = new Conversation(engineName, assignmentPath)
await runProducers(conversation)
process.exit(0)
