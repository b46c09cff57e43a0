// Upgrades the last release's pipeline example under load. See upgrade.test.ts for how that release is built.

import fs from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { PipelineChaos, type Replacement } from '../chaos/pipeline.js'

const EARLIER = process.env['WALRUS_EARLIER_BUILD']
const LOG_LINES_SHOWN = 30

const REPLACEMENTS: Record<'shared' | 'cluster', Replacement[]> = {
  // The process that stays becomes the owner. So each build owns the log for each kind of process of the other build.
  shared: [
    ['web.js', 'present'],
    ['main.js', 'earlier'],
    ['main.js', 'present'],
    ['web.js', 'earlier'],
    ['main.js', 'present'],
    ['web.js', 'present'],
  ],
  cluster: [
    ['web.js', 'present'],
    ['main.js', 'present'],
  ],
}

test.runIf(EARLIER !== undefined).each(['shared', 'cluster'] as const)(
  "the last release's pipeline stores and counts each accepted visit once, while one process at a time is upgraded: %s",
  async (kind) => {
    const directory = temporaryDirectory()
    const lines: string[] = []
    const pipeline = new PipelineChaos({ kind, directory, random: Math.random, log: (line) => lines.push(line) })
    const summary = await pipeline.upgrade(EARLIER!, REPLACEMENTS[kind]).catch((cause) => {
      for (const name of fs.globSync('*.log', { cwd: directory }))
        lines.push(
          `${name}:`,
          ...fs.readFileSync(path.join(directory, name), 'utf8').split('\n').slice(-LOG_LINES_SHOWN),
        )
      throw new Error([cause.message, ...lines].join('\n'), { cause })
    })
    expect(summary).toMatch(/^[1-9]\d* accepted visits/)
  },
)
