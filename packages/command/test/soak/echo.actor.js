import { defineActor } from 'walrus-log'

export default defineActor(() => ({ echo: (/** @type {number} */ number) => number }))
