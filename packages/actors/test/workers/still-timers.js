// Installs fake timers that never fire and a frozen clock, after the package has been imported.
import '#actors/index.js'

const neverRuns = () => ({ ref() {}, unref() {} })
const nothing = () => {}
Object.assign(globalThis, { setTimeout: neverRuns, setInterval: neverRuns, setImmediate: neverRuns })
Object.assign(globalThis, { clearTimeout: nothing, clearInterval: nothing, clearImmediate: nothing })
Object.assign(globalThis, { queueMicrotask: nothing, performance: { now: () => 0 } })
Object.assign(process, { hrtime: Object.assign(() => [0, 0], { bigint: () => 0n }) })
Date.now = () => Date.UTC(2028, 1, 29)
