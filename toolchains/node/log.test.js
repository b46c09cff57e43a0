import { mock, test } from 'node:test'
import * as api from 'walrus-log'
import { addTests } from './suite.cjs'

addTests(api, { test, useFakeTimers: () => mock.timers.enable(), useRealTimers: () => mock.timers.reset() })
