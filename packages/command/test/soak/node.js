// Runs the `walrus` command in a process that its parent can measure.

import { answerParent, probe } from './probe.js'

answerParent({ probe })
await import(new URL('../../../../dist/command/main.js', import.meta.url).href)
