// Stores data of the current version in test/released, so that every later build must read it. CONTRIBUTING.md has the steps of a release.

import { existsSync, mkdirSync, rmSync } from 'node:fs'
import { join, relative } from 'node:path'
import { readOptions, refuse } from './options.mjs'
import { readJson, root, runNode } from './prepare.mjs'

readOptions(
  'Writes data with this build on a host, a shared log, three nodes and a bucket, and stores it in test/released.',
  {},
)
const folder = join(root, 'test/released', readJson(join(root, 'package.json')).version)
if (existsSync(folder))
  refuse(`${relative(root, folder)} exists. If that version is not released yet, delete the folder and run this again`)

mkdirSync(folder)
let status = 1
process.on('exit', () => status === 0 || rmSync(folder, { recursive: true }))
const env = { ...process.env, WALRUS_RELEASE_FOLDER: folder }
status = await runNode(join(root, 'scripts/test.mjs'), ['quick', 'test/release-data'], { env })
process.exitCode = status
