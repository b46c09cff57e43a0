import { digits } from '@lib/digits'
import { defineJournaledActor } from 'walrus-log'
import { space } from './space'
import { verb } from './verb.js'

export default defineJournaledActor({
  initial: 0,
  apply: (count: number) => count + 1,
  commands: (_context, { persist }) => ({ add: (at: Date) => persist({ at }, () => `${verb}${space}${digits(at)}`) }),
})
