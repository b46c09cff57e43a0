import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { rulesOf } from '../mutation/find-mutants.mjs'
import { testFile } from '../mutation/rules/world-rule.mjs'
import { WORLD_RULES } from '../mutation/world-rules.mjs'
import { root } from '../prepare.mjs'

it('each rule of a cluster names places that the built code has once, and a test that is there', () => {
  for (const { name, places, test } of WORLD_RULES) {
    for (const place of places) expect(rulesOf('', [[name, ...place]])).toHaveLength(1)
    if (test === undefined) continue
    const file = join(root, testFile(test[0]))
    // The last part may come from a table.
    expect(readFileSync(file, 'utf8'), name).toContain(test[1].split(':')[0])
  }
})
