import { defineActor } from '@walrus-log/actors'

export default defineActor(() => ({ echo: (/** @type {number} */ number) => number }))
