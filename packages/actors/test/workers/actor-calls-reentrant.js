// @ts-check
import { defineActor } from '#actors/index.js'
import { callsHandlers } from './actor-calls.js'

export default defineActor(callsHandlers, { reentrant: true })
