// The README's program prints what its comments say, and the command then shows its record.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { Program, readPackageFile, walrus } from '../harness.mjs'

const blocks = [...readPackageFile('README.md').matchAll(/^```js\n(.*?)^```/gms)].map(([, code]) => code)
assert.equal(blocks.length, 2, 'the README has an actor and a program')
const [actor, program] = blocks
writeFileSync('tally.mjs', actor)
writeFileSync('hello.mjs', program)
const promised = [...program.matchAll(/console\.log\(.*\/\/ (.*)/g)].map(([, line]) => line)

/** Bun prints an object on several lines, with other quotes. @param {string[]} lines */
const bare = (lines) => lines.join('').replace(/[\s'",]/g, '')
assert.equal(bare(await new Program(['hello.mjs']).succeeds()), bare(promised))
assert.match((await walrus('read', 'trips')).join(), /LAX/)
