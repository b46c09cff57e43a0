// A reporter that records the time of each test file, including its imports and hooks, and prints the slowest files.

import { writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { cacheDirectory, root } from './prepare.mjs'

const FILES_SHOWN = 10

/** @param {string} tier @returns {import('vitest/node').Reporter} */
export const timesReporter = (tier) => ({
  onTestRunEnd(modules) {
    if (modules.length <= FILES_SHOWN) return
    const times = modules
      .map((module) => {
        const { collectDuration, duration } = module.diagnostic()
        return { file: relative(root, module.moduleId), ms: Math.round(collectDuration + duration) }
      })
      .sort((left, right) => right.ms - left.ms)
    const timesFile = join(cacheDirectory, `test-times-${tier}.json`)
    writeFileSync(timesFile, JSON.stringify(times, null, 2))
    const lines = times
      .slice(0, FILES_SHOWN)
      .map(({ file, ms }) => `${(ms / 1000).toFixed(1).padStart(8)} s  ${file}\n`)
    process.stdout.write(`The slowest files (${relative(root, timesFile)} has all):\n${lines.join('')}`)
  },
})
