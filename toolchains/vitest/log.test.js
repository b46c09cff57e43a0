import { test, vi } from 'vitest'
import * as api from 'walrus-log'
import { addTests } from './suite.cjs'

addTests(api, { test, useFakeTimers: vi.useFakeTimers, useRealTimers: vi.useRealTimers })
