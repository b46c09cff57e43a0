import { jest, test } from '@jest/globals'
import * as api from 'walrus-log'
import { addTests } from './suite.cjs'

addTests(api, { test, useFakeTimers: jest.useFakeTimers, useRealTimers: jest.useRealTimers })
