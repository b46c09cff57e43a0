// Makes a release. A commit cannot hold its own hash, so this runs twice: `npm run release` finishes the current version, and after that
// commit has passed its tests, `--begin` registers it and begins the next version. Each checks everything before it writes anything, and
// can be repeated. CONTRIBUTING.md has the steps in between.

import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { fullHashOf, git } from './git.mjs'
import { readOptions, refuse } from './options.mjs'
import { packageFolders, readJson, root, runNode } from './prepare.mjs'
import { Edits } from './release/edits.mjs'
import { isAtLeast, LIST_FILE, readReleases } from './release/releases.mjs'
import { findSeaweed, SERVER_MISSING } from './tools/s3-server.mjs'

/** @typedef {import('./release/releases.mjs').Release} Release */

const CHANGELOG = 'CHANGELOG.md'
const GUIDE = 'docs/operating/upgrading.md'
/** They install what `npm pack` makes of the same checkout, so they change with the packages' version. */
const INSTALLING_PAGES = ['README.md', 'docs/operating/deploy.md']
/** What test/release-data writes. */
const DATA_FILES = [
  ...['content.json', 'face.json', 'nodes.json', 'programs.json'],
  ...['data', 'nodes', 'programs', 'services', 'shared', 'rare-files'].map((name) => `${name}.tar.gz`),
]
const SHORT_HASH_LENGTH = 8

const { values } = readOptions(
  'Finishes the current version: stores its data, closes its changelog, and prints the remaining steps. With --begin, registers that release instead, and begins the next version.',
  {
    'store-again': { type: 'boolean', help: 'replace the data of a finished version that is not registered yet' },
    begin: { type: 'string', help: 'the next version, such as 1.2.0' },
    released: { type: 'string', help: 'with --begin: the commit that was released (HEAD)' },
  },
)

/** @type {string} */
const current = readJson(join(root, 'package.json')).version
const releases = readReleases()
const stored = releases.find(({ version }) => version === current)

/** @param {string} commit */
const short = (commit) => commit.slice(0, SHORT_HASH_LENGTH)

/** The first section of a changelog. @param {string} changelog */
function newestIn(changelog) {
  const [, section = ''] = changelog.split(/^## /m)
  const [heading, ...notes] = section.split('\n')
  const [version, remark] = heading.trim().split(' ')
  return { version, isFinished: remark === undefined, hasNotes: notes.join('').trim() !== '' }
}

/** @param {Edits} edits @param {Release} release replaces the entry of its version, or follows the others */
function setRelease(edits, release) {
  const others = releases.filter(({ version }) => version !== release.version)
  edits.set(LIST_FILE, `${JSON.stringify([...others, release], null, 2)}\n`)
}

/** @param {Edits} edits @param {string} version */
function setVersions(edits, version) {
  for (const page of INSTALLING_PAGES)
    edits.replace(page, /walrus-log-[\d.]+\.tgz/g, `walrus-log-${version}.tgz`, 'a command that installs the package')
  const sentence = 'The sections below lead to'
  edits.replace(GUIDE, new RegExp(`${sentence} [\\d.]+\\d`), `${sentence} ${version}`, `the sentence '${sentence} …'`)
  // The root is last: until it has changed, a run that was killed can be repeated.
  for (const folder of [...packageFolders(), join(root, 'examples'), join(root, 'test'), root]) {
    const file = relative(root, join(folder, 'package.json'))
    edits.replace(file, /^ {2}"version": ".*"/m, `  "version": "${version}"`, 'a version')
  }
}

/** With a listener, a signal waits for the event loop, so it cannot end the process between two writes. */
function deferSignals() {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => {})
}

/** @param {string} done @param {string[]} changed @param {string[]} steps */
function report(done, changed, steps) {
  const files =
    changed.length === 0 ? 'Nothing was changed.\n' : `Changed:\n${changed.map((file) => `  ${file}\n`).join('')}`
  const left = steps.map((step, index) => `  ${index + 1}. ${step}\n`).join('')
  process.stdout.write(`${done}\n${files}\nLeft to do:\n${left}`)
}

/** The changes that finish the current version, except for its data. */
function finishingEdits() {
  const edits = new Edits()
  const { version, hasNotes } = newestIn(edits.read(CHANGELOG))
  if (version !== current) refuse(`The first section of ${CHANGELOG} must be '## ${current} (unreleased)'`)
  if (!hasNotes) refuse(`${CHANGELOG} says nothing about ${current}; write its section first`)
  edits.replace(CHANGELOG, /^## .*/m, `## ${current}`, 'a section')
  setVersions(edits, current)
  return edits
}

/** Writes data with this build, and returns the temporary folder that has it. */
async function writeData() {
  if (process.platform !== 'linux') refuse("Storing a release's data needs Linux")
  if (findSeaweed() === undefined) refuse(SERVER_MISSING)
  deferSignals()
  const folder = mkdtempSync(join(tmpdir(), 'walrus-release-'))
  process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 10 }))
  const status = await runNode(join(root, 'scripts/test.mjs'), ['quick', 'test/release-data'], {
    env: { ...process.env, WALRUS_RELEASE_FOLDER: folder },
    interruptMessage: 'Interrupted; nothing was changed\n',
  })
  const missing = DATA_FILES.filter((name) => !existsSync(join(folder, name)))
  if (status === 0 && missing.length === 0) return folder
  const reason = status === 0 ? `did not write ${missing.join(', ')}` : 'failed'
  process.stderr.write(`test/release-data ${reason}; nothing was changed. Fix that, and run this again\n`)
  process.exit(1)
}

async function finish() {
  if (stored?.commit !== undefined)
    refuse(`${current} is released, and its data must not change; run 'npm run release -- --begin NEXT_VERSION'`)
  finishingEdits()
  const folder = `test/released/${current}`
  const isStored = stored !== undefined && DATA_FILES.every((name) => existsSync(join(root, folder, name)))
  const written = isStored && !values['store-again'] ? undefined : await writeData()

  // Writing the data takes a while, and the pages may have been edited meanwhile.
  const edits = finishingEdits()
  if (written !== undefined) {
    if (existsSync(join(root, folder)))
      for (const name of readdirSync(join(root, folder))) edits.set(`${folder}/${name}`, undefined)
    for (const name of readdirSync(written)) edits.set(`${folder}/${name}`, readFileSync(join(written, name)))
  }
  setRelease(edits, { version: current, folder: current })
  deferSignals()
  const previous = releases.findLast(({ commit }) => commit !== undefined)
  report(`${current} is finished.`, edits.write(), [
    `Review the API: git diff ${short(previous?.commit ?? 'HEAD')} -- api/walrus-log.api.md`,
    `Check that 'From ${previous?.version}' in ${GUIDE} has every step, and all that rules out a rollback.`,
    "Measure the README's table with 'npm run bench:readme', and commit.",
    "Test that commit, alone on the machine: '.ci/run', '.ci/run deep --release COMMIT' and 'npm run bench:release'.",
    'After a fix: rerun the full tier, the failed step and the nearest simulation. The last commit is then the release.',
    "If a fix changes what is stored, or adds a public name: 'npm run release -- --store-again'.",
    "Run 'npm pack' in a clean checkout of the release.",
    "Before the next change to the product: 'npm run release -- --begin NEXT_VERSION'.",
  ])
}

/** @param {string} name @returns {string} the full hash */
function resolveCommit(name) {
  return (
    fullHashOf(name) ?? refuse(`'${name}' is no commit of this repository; give the released commit with --released`)
  )
}

/** Returns the commit to register, after checking that it is the finished current version. @param {Release} release */
function releasedCommit({ folder, commit: registered }) {
  const commit = resolveCommit(values.released ?? registered ?? 'HEAD')
  const name = short(commit)
  const advice = 'give the released commit with --released'
  if (registered !== undefined && commit !== registered) refuse(`${current} is registered as ${short(registered)}`)
  if (git('merge-base', '--is-ancestor', commit, 'HEAD') === undefined)
    refuse(`${name} is not in the history of this branch; merge it, or ${advice}`)
  const { version } = JSON.parse(git('show', `${commit}:package.json`) ?? '{}')
  if (version !== current) refuse(`${name} has the version ${version}, not ${current}; ${advice}`)
  const newest = newestIn(git('show', `${commit}:${CHANGELOG}`) ?? '')
  const data = `test/released/${folder}`
  const hasData = DATA_FILES.every((file) => git('cat-file', '-e', `${commit}:${data}/${file}`) !== undefined)
  if (newest.version !== current || !newest.isFinished || !hasData)
    refuse(`${current} is not finished in ${name}; commit what 'npm run release' has written, or ${advice}`)
  if (git('diff', '--quiet', commit, '--', data) === undefined)
    refuse(`${data} has changed since ${name}; commit and test the new data, or restore the old`)
  if (values.released === undefined && registered === undefined && git('status', '--porcelain', '-uno') !== '')
    refuse(`There are uncommitted changes, so HEAD may not be the release; commit and test them, or ${advice}`)
  return commit
}

/** @param {string} next */
function begin(next) {
  if (!/^(0|[1-9]\d*)(\.(0|[1-9]\d*)){2}$/.test(next)) refuse(`--begin must be a version such as 1.2.0; got '${next}'`)
  const steps = [
    'Commit, before the next change to the product.',
    "Check that commit with '.ci/run', and with '.ci/run deep --only tests', which upgrades from the new release.",
  ]
  if (next === current && stored === undefined) {
    const { version, commit = '' } = releases[releases.length - 1]
    if (values.released !== undefined && resolveCommit(values.released) !== commit)
      refuse(`${next} has begun already, and ${version} is registered as ${short(commit)}`)
    return report(`${next} has begun already.`, [], steps)
  }
  if (isAtLeast(current, next)) refuse(`--begin must be a version after ${current}; got '${next}'`)
  if (stored === undefined) refuse(`${current} is not finished; run 'npm run release' first, and commit and test that`)
  const commit = releasedCommit(stored)

  const edits = new Edits()
  setRelease(edits, { ...stored, commit })
  const newest = newestIn(edits.read(CHANGELOG))
  if (newest.version !== next) {
    if (newest.version !== current || !newest.isFinished)
      refuse(`The first section of ${CHANGELOG} must be '## ${current}', or '## ${next} (unreleased)'`)
    edits.replace(CHANGELOG, /^## /m, `## ${next} (unreleased)\n\n## `, 'a section')
  }
  const row = `| ${current} | \`${short(commit)}\` |\n`
  if (!edits.read(GUIDE).includes(row))
    edits.replace(GUIDE, /^\| version \| commit \|\n.*\n/m, `$&${row}`, 'the table of versions')
  const heading = `## From ${current}\n`
  if (!edits.read(GUIDE).includes(heading))
    edits.replace(GUIDE, /^## From /m, `${heading}\nNo further steps are needed.\n\n$&`, "a section 'From …'")
  setVersions(edits, next)
  deferSignals()
  const released = git('log', '-1', '--format=%s', commit)
  report(`${current} is registered as ${short(commit)} (${released}), and ${next} has begun.`, edits.write(), steps)
}

if (values.begin === undefined && values.released !== undefined) refuse('--released needs --begin')
if (values.begin !== undefined && values['store-again']) refuse('--store-again and --begin exclude each other')
if (values.begin === undefined) await finish()
else begin(values.begin)
