import fs from 'node:fs'
import * as actors from '@walrus-log/actors'
import * as kafka from '@walrus-log/kafka'
import { Walrus } from 'walrus-log'
import * as cluster from '#cluster/index.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { walrus as runWalrus } from '../../packages/command/test/support/walrus-command.js'
import * as consolePackage from '../../packages/console/dist/index.js'

/** The public names that applications and scripts rely on: exports, members of API objects, and command flags. */
export async function faceOf(): Promise<Set<string>> {
  return new Set([
    ...exportsOf('actors', actors),
    ...exportsOf('cluster', cluster),
    ...exportsOf('console', consolePackage),
    ...exportsOf('kafka', kafka),
    ...(await membersOfObjects()),
    ...(await flagsOfCommand()),
  ])
}

/** Names of values and of types, and the methods of classes. */
function* exportsOf(packageName: string, exported: Record<string, unknown>): Generator<string> {
  for (const [name, value] of Object.entries(exported)) {
    yield `${packageName}: ${name}`
    if (typeof value !== 'function' || !value.prototype) continue
    for (const member of Object.getOwnPropertyNames(value.prototype)) yield `${packageName}: ${name}.${member}`
  }
  const types = fs.readFileSync(new URL(`../../packages/${packageName}/src/index.ts`, import.meta.url), 'utf8')
  for (const [, names] of types.matchAll(/^export (?:type )?\{([^}]*)\}/gm))
    for (const name of names.split(',')) yield `${packageName}: ${name.trim().replace(/^(type |.* as )/, '')}`
  for (const [, name] of types.matchAll(/^export (?:declare )?(?:interface|type|class) (\w+)/gm))
    yield `${packageName}: ${name}`
}

async function membersOfObjects(): Promise<string[]> {
  const walrus = await Walrus.open(temporaryDirectory())
  const topic = await walrus.topic('t', { codec: 'json' })
  const producer = topic.producer()
  await producer.append({ a: 1 })
  const consumer = topic.consumer('g')
  const [consumed] = await consumer.read()
  const names = membersOf({ walrus, topic, producer, consumer, consumed })
  for await (const batch of topic.read()) for (const record of batch) names.push(...membersOf({ batch, record }))
  await walrus.close()
  return names
}

function membersOf(objects: Record<string, object>): string[] {
  const names: string[] = []
  for (const [name, object] of Object.entries(objects))
    for (let at = object; at !== Object.prototype; at = Object.getPrototypeOf(at))
      names.push(...Object.getOwnPropertyNames(at).map((member) => `object ${name}.${member}`))
  return names
}

/** The flags of a command and its subcommands. */
async function flagsOfCommand(...words: string[]): Promise<string[]> {
  const { stdout } = await runWalrus([...words, '--help'])
  const [, below = ''] = stdout.split('Commands:')
  const command = ['walrus', ...words].join(' ')
  const flags = [...stdout.matchAll(/(?<=^ {2}.*)--[a-z][a-z-]*/gm)].map(([flag]) => `${command} ${flag}`)
  const commands = [...below.matchAll(/^ {2}([a-z-]+)/gm)].map(([, name]) => name).filter((name) => name !== 'help')
  const others = await Promise.all(commands.map((name) => flagsOfCommand(...words, name)))
  return [command, ...flags, ...others.flat()]
}
