// The starts whose cost is measured (bench-starts.mjs) and limited (hot-path-budgets.mjs).

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

const append = (/** @type {string} */ options) => `
  const walrus = await Walrus.open(directory, ${options})
  await (await walrus.topic('t', { codec: 'json' })).append(1)
  await walrus.close()`

const job = (/** @type {string} */ options, directory = 'directory') => `
  const walrus = await Walrus.open(${directory}, ${options})
  const queue = await walrus.queue('q')
  queue.work(() => 1)
  await queue.result((await queue.add(1)).id)
  await walrus.close()`

const logs = (/** @type {number} */ count) =>
  `for (let log = 0; log < ${count}; log++) {${job('{}', "directory + '/' + log")}\n}`

const queues = `
  const walrus = await Walrus.open(directory, { shared: true })
  for (let index = 0; index < 15; index++) (await walrus.queue('q' + index)).work(() => 1)
  await walrus.close()`

const ask = `
  const system = await ActorSystem.start()
  const source = \`import { defineActor } from '\${entry}'; export default defineActor(() => ({ one: () => 1 }))\`
  await (await system.spawn(new URL('data:text/javascript,' + encodeURIComponent(source)))).ask.one()
  await system.close()`

/** Each is the body of a program, or the words of a command. A command finds the log of the first append. @type {Record<string, string | string[]>} */
export const STARTS = {
  import: '',
  'an actor system': 'await (await ActorSystem.start()).close()',
  'an actor on a thread': ask,
  'the first append': append('{}'),
  'the first inline append': append("{ writers: 'inline' }"),
  'the first job': job('{}'),
  'a job in each of 3 logs': logs(3),
  'a job in each of 30 logs': logs(30),
  "a shared log's first append": append('{ shared: true }'),
  "a shared log's first job": job('{ shared: true }'),
  "a shared log's 15 queues": queues,
  'a Kafka listener':
    'const walrus = await Walrus.open(directory)\nawait listenKafka(walrus, { port: 0 })\nawait walrus.close()',
  'a node': 'await (await Cluster.join({ nodeId: 1, dataDir: directory, raftPort: 0, clientPort: 0 })).close()',
  'walrus --version': ['--version'],
  'walrus topics': ['topics', '--dir'],
}

/** Node's arguments for one start. @param {string} build the root of a built tree @param {string} name @param {string} directory */
export function argumentsOf(build, name, directory) {
  const start = STARTS[name]
  if (Array.isArray(start)) return [join(build, 'dist/command/main.js'), ...start, directory]
  const given = JSON.stringify([pathToFileURL(join(build, 'dist/index.js')), directory])
  const names = '{ ActorSystem, Cluster, listenKafka, Walrus }'
  return ['-e', `const [entry, directory] = ${given}\nimport(entry).then(async (${names}) => {${start}\n})`]
}
