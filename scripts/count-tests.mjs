// Lists the tests that failed in the last run of each tier, and prints `N passed, N failed`. The first argument is the number of other
// checks that failed. The second is the tiers' exit code, so that a failed run never prints `0 failed`.

import { existsSync } from 'node:fs'
import { readJson, resultsFileOf } from './prepare.mjs'

const [checksFailed = '0', testStatus = '0'] = process.argv.slice(2)

/** @param {string} name */
function report(name, message = '') {
  process.stdout.write(`FAIL ${name}\n${message.split('\n').slice(0, 6).join('\n')}\n`)
}

let passed = 0
let failed = 0
for (const resultsFile of ['quick', 'full'].map(resultsFileOf).filter(existsSync)) {
  const results = readJson(resultsFile)
  passed += results.numPassedTests
  failed += results.numFailedTests
  // A file that failed to load has no tests to count, but is still a failure.
  for (const file of results.testResults) {
    if (file.status === 'failed' && file.assertionResults.length === 0) {
      failed++
      report(file.name, file.message)
    }
    for (const { status, fullName, failureMessages } of file.assertionResults) {
      if (status === 'failed') report(`${file.name} > ${fullName}`, failureMessages[0])
    }
  }
}
if (testStatus !== '0' && failed === 0) failed = 1
process.stdout.write(`${passed} passed, ${failed + Number(checksFailed)} failed\n`)
