// Locates the real Kafka clients that tests and benchmarks run, and installs or compiles each on first use. They are stored in the user's
// cache directory under a hash of their inputs, so that all clones share them.

import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

export const SOURCES = fileURLToPath(new URL('../../packages/kafka/test/clients', import.meta.url))
const CACHE = path.join(process.env['XDG_CACHE_HOME'] || path.join(os.homedir(), '.cache'), 'walrus-log/kafka-clients')

/** JVM flags for short runs, in which the optimizing compiler and a parallel collector cost more than they save. */
export const CHEAP_JVM = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-XX:-UsePerfData', '-Xshare:auto', '-Xmx256m']

/** @typedef {{ file: string, args: string[], env?: Record<string, string> }} Command `env` adds to the caller's variables. */

/** Runs an installation step, and returns its output. @param {string} file @param {string[]} args */
function run(file, args, cwd = SOURCES) {
  const shell = process.platform === 'win32' && file === 'mvn'
  const { error, status, stdout, stderr } = spawnSync(file, args, { cwd, encoding: 'utf8', shell })
  if (error) throw new Error(`the tests with Kafka's clients need ${file} on the PATH (docs/internals/testing.md)`)
  if (status !== 0) throw new Error(`${file} ${args.join(' ')} failed:\n${stdout}${stderr}`)
  return stdout
}

/**
 * Returns the cached folder for these inputs, calling `fill` if needed. The folder appears atomically, even if several processes race.
 *
 * @param {string} name @param {(string | Buffer)[]} inputs @param {(folder: string) => void} fill
 */
function cached(name, inputs, fill) {
  const hash = inputs.reduce((sum, input) => sum.update(input), createHash('sha256')).digest('hex')
  const folder = path.join(CACHE, `${name}-${hash.slice(0, 12)}`)
  if (fs.existsSync(folder)) return folder
  fs.mkdirSync(CACHE, { recursive: true })
  const partial = fs.mkdtempSync(`${folder}.partial-`)
  try {
    fill(partial)
    fs.renameSync(partial, folder)
  } catch (error) {
    if (!fs.existsSync(folder)) throw error
  } finally {
    fs.rmSync(partial, { recursive: true, force: true })
  }
  return folder
}

/** @param {string} folder @param {RegExp} pattern */
function sourcesIn(folder, pattern) {
  const names = fs.readdirSync(path.join(SOURCES, folder)).filter((name) => pattern.test(name))
  return names.sort().map((name) => path.join(SOURCES, folder, name))
}

/** kcat comes from the system's packages. @param {string[]} args @returns {Command} */
export function kcat(args) {
  run('kcat', ['-V'])
  // Without this variable, kcat reads the user's configuration file, which may point to other brokers.
  return { file: 'kcat', args, env: { KCAT_CONFIG: os.devNull } }
}

/** Python with confluent-kafka. @param {string[]} args @returns {Command} */
export function python(args) {
  const requirements = path.join(SOURCES, 'python/requirements.txt')
  const folder = cached('python', [fs.readFileSync(requirements), run('python3', ['-V'])], (target) =>
    run('python3', ['-m', 'pip', 'install', '--quiet', '--target', target, '-r', requirements]),
  )
  return { file: 'python3', args, env: { PYTHONPATH: folder } }
}

/** The folder with the jars of a project in packages/kafka/test/clients. Those of `java` are Kafka's own. */
export function kafkaJars(project = 'java') {
  const pom = path.join(SOURCES, project, 'pom.xml')
  return cached('jars', [fs.readFileSync(pom)], (target) =>
    run('mvn', ['-q', '-B', '-f', pom, 'dependency:copy-dependencies', `-DoutputDirectory=${target}`]),
  )
}

/**
 * The command that runs a Kafka class, such as `org.apache.kafka.tools.TopicCommand`, or a class in the folder of `project`.
 * Warnings and errors go to stderr. Benchmarks pass their own `jvm` flags.
 *
 * @param {string} mainClass @param {string[]} args @returns {Command}
 */
export function java(mainClass, args, { jvm = CHEAP_JVM, logLevel = 'warn', project = 'java' } = {}) {
  const jars = path.join(kafkaJars(project), '*')
  const classPath = mainClass.includes('.') ? jars : [jars, ownClasses(project, jars)].join(path.delimiter)
  const logging = `-Dorg.slf4j.simpleLogger.defaultLogLevel=${logLevel}`
  return { file: 'java', args: [...jvm, logging, '-cp', classPath, mainClass, ...args] }
}

/** @param {string} project @param {string} jars */
function ownClasses(project, jars) {
  const files = sourcesIn(project, /\.java$/)
  const flags = [...CHEAP_JVM.map((flag) => `-J${flag}`), '-proc:none', '-encoding', 'UTF-8', '--release', '25']
  return cached('classes', [jars, ...files.map((file) => fs.readFileSync(file))], (target) =>
    run('javac', [...flags, '-cp', jars, '-d', target, ...files]),
  )
}

/** @param {string} name @param {(file: string) => string[]} argsFor */
function goBinary(name, argsFor, sources = 'go') {
  const fileName = process.platform === 'win32' ? `${name}.exe` : name
  const inputs = [...sourcesIn('go', /^go\./), ...sourcesIn(sources, /\.go$/)].map((file) => fs.readFileSync(file))
  const folder = cached(name, inputs, (target) =>
    run('go', argsFor(path.join(target, fileName)), path.join(SOURCES, 'go')),
  )
  return path.join(folder, fileName)
}

/** Our program in packages/kafka/test/clients/go, which uses franz-go. @param {string[]} args @returns {Command} */
export function franzGo(args) {
  return { file: goBinary('franz-go', (file) => ['build', '-buildvcs=false', '-o', file, '.']), args }
}

/** The program in packages/kafka/test/clients/go/stage. @param {string[]} args @returns {Command} */
export function franzGoStage(args) {
  const build = (/** @type {string} */ file) => ['build', '-buildvcs=false', '-o', file, './stage']
  return { file: goBinary('franz-go-stage', build, 'go/stage'), args }
}

/** franz-go's own test suite. @param {string[]} args @returns {Command} */
export function franzGoTests(args) {
  const build = (/** @type {string} */ file) => [
    'test',
    '-c',
    '-vet=off',
    '-o',
    file,
    'github.com/twmb/franz-go/pkg/kgo',
  ]
  return { file: goBinary('franz-go-tests', build), args }
}
