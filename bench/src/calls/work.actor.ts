import { defineActor, transfer } from 'walrus-log'
import { add, burn, pause, stamp } from './work.js'

export interface Work {
  add: typeof add
  stamp: typeof stamp
  pause: typeof pause
  burn(ms: number): void
}

export default defineActor<Work>(({ askSignal }) => ({
  add,
  stamp: (bytes) => transfer(stamp(bytes)),
  pause,
  burn: (ms) => burn(ms, askSignal()),
}))
