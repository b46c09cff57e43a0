// The tests that every runner runs.

const assert = require('node:assert')
const { mkdtempSync } = require('node:fs')
const { resolve } = require('node:path')
const { pathToFileURL } = require('node:url')
const { exercise, runJob } = require('./exercise.cjs')

const DAY_MS = 86_400_000

const urlOf = (file) => pathToFileURL(resolve(file))

exports.addTests = ({ Walrus, defineJournaledActor, withTestKit }, { test, useFakeTimers, useRealTimers }) => {
  const counter = defineJournaledActor({
    initial: 0,
    apply: (count) => count + 1,
    commands: (_context, { persist }) => ({ add: (at) => persist({ at }, () => `counted ${at.getTime()}`) }),
  })

  const onDisk = (definition, job) => async () => {
    const walrus = await Walrus.open(mkdtempSync('data-'))
    try {
      const counters = await walrus.entities(definition, { topic: 'counters' })
      assert.equal(await exercise(walrus, counters), 'handled 7, counted 7')
      if (job) await runJob(walrus, job)
    } finally {
      await walrus.close()
    }
  }
  const inKit = () =>
    withTestKit(async (kit) => {
      const counters = await kit.walrus.entities(counter, { topic: 'counters' })
      assert.equal(await exercise(kit.walrus, counters), 'handled 7, counted 7')
      await kit.advance(30 * DAY_MS)
      assert.equal(new Date().toISOString().slice(0, 10), '2030-01-31')
    })
  const cases = {
    'entities in this thread': onDisk(counter),
    'entities and a job in other threads': onDisk(urlOf('counter.mjs'), urlOf('job.mjs')),
    'the test kit': inKit,
  }
  // First with fake timers, so that the parts of the package that load on demand load under them.
  for (const [name, run] of Object.entries(cases)) {
    test(`${name}, with fake timers`, async () => {
      useFakeTimers()
      try {
        await run()
      } finally {
        useRealTimers()
      }
    })
  }
  for (const [name, run] of Object.entries(cases)) test(name, run)
}
