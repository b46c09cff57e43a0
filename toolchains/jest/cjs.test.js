const { addTests } = require('./suite.cjs')

addTests(require('walrus-log'), { test, useFakeTimers: jest.useFakeTimers, useRealTimers: jest.useRealTimers })
