// The commands that messages advise work as printed.

import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { Walrus } from '@walrus-log/actors'
import { shellWord, trimCommand } from '@walrus-log/core'
import { Command } from 'commander'
import { expect, test } from 'vitest'
import { addCommands } from '#command/command-line.js'
import { createContext } from '#command/context.js'
import { withPlace } from '#command/options/hints.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { walrus } from './support/walrus-command.js'

const CONTEXT = { ...createContext(), env: {} }
const PACKAGES = fileURLToPath(new URL('../..', import.meta.url))

/** A quoted command in a message, with the text around it. */
const QUOTED = /(?<=(.{0,16}))'(walrus (?:\$\{[^}]*\}|[^'\n])*)'(?=(.{0,16}))/g
/** These name a command without asking the reader to run it. */
const MENTIONED_BEFORE = /(?:printed by|written by|pass it to|them and|[ "]as) $/
const MENTIONED_AFTER = /^ printed/
/** What a reader would fill in. */
const BLANKS: Record<string, string> = {
  'HOST:PORT': '127.0.0.1:1',
  ...{ ID: '1', N: '0', OFFSET: '5', PORT: '9092', POSITION: 'end', STATE: 'done', URL: 's3://bucket/prefix' },
}

function* advisedCommands(): Generator<[file: string, command: string]> {
  for (const name of fs.readdirSync(PACKAGES)) {
    const source = path.join(PACKAGES, name, 'src')
    for (const file of fs.readdirSync(source, { recursive: true, encoding: 'utf8' })) {
      if (!file.endsWith('.ts')) continue
      const text = fs.readFileSync(path.join(source, file), 'utf8')
      // Only text within a message counts, and no string that merely begins with the word.
      for (const line of text.split('\n').filter((each) => /^(?!\s*(?:\/?\*|\/\/)).*["`].*'walrus /.test(each)))
        for (const { 1: before, 2: command, 3: after } of line.matchAll(QUOTED))
          if (!MENTIONED_BEFORE.test(before) && !MENTIONED_AFTER.test(after)) yield [`${name}/${file}`, command]
    }
  }
}

/** Resolves to the reason why the command line is refused, if it is. Runs nothing. */
async function refusalOf(command: string): Promise<string | undefined> {
  const words = command
    .replace(/\$\{logFlags[^}]*\}/g, '--dir data')
    .replace(/(?<=\S)\$\{[^}]*\}/g, '')
    .replace(/\$\{[^}]*\}/g, '1')
    .split(' ')
    .map((word) => BLANKS[word] ?? word)
  const program = new Command('walrus').exitOverride().configureOutput({ writeOut() {}, writeErr() {} })
  addCommands(program, CONTEXT, async () => {})
  try {
    await program.parseAsync(words.slice(1), { from: 'user' })
    return undefined
  } catch (error) {
    return words.includes('--help') ? undefined : (error as Error).message
  }
}

test('every command that a message advises has the arguments that it needs', async () => {
  const advised: [string, string][] = [...advisedCommands(), ['advice.ts', trimCommand('orders/3', 7)]]
  expect(advised.length).toBeGreaterThan(70)
  const refused = []
  for (const [file, command] of advised) {
    const refusal = await refusalOf(command)
    if (refusal !== undefined) refused.push(`${file}: ${command}: ${refusal}`)
  }
  expect(refused).toEqual([])
})

/** Splits the command as a shell does. */
const wordsOf = (command: string): string[] =>
  execFileSync('sh', ['-c', `printf '%s\\0' ${command}`], { encoding: 'utf8' })
    .split('\0')
    .slice(0, -1)

test.each([
  ['topic.json', (bytes: Buffer) => bytes.indexOf('utf8')],
  ['0/00000000000000000000.log', (bytes: Buffer) => bytes.indexOf('first')],
])('the advice for a damaged %s repairs it, in a namespace below a path with spaces', async (name, positionIn) => {
  const dir = path.join(temporaryDirectory(), "Ann's $5 data")
  const options = { namespace: 'shop', writers: 'inline', durability: 'disk' } as const
  const use = async (values: string[]): Promise<void> => {
    await using log = await Walrus.open(dir, options)
    const topic = await log.topic('t', { codec: 'utf8', partitions: 1, segmentEntries: 1 })
    for (const value of values) await topic.append(value)
  }
  await use(['first', 'second'])
  const file = path.join(dir, 'shop', 't', name)
  const bytes = fs.readFileSync(file)
  bytes[positionIn(bytes)] ^= 1
  fs.writeFileSync(file, bytes)
  const { stderr } = await walrus(['read', 't', '--dir', dir, '--namespace', 'shop'])
  expect(stderr).toContain("'walrus verify t --repair skip")
  const [, advice] = /'walrus (verify (?:"[^"]*"|[^'])*)'/.exec(stderr)!
  expect((await walrus(wordsOf(advice))).stdout).toContain('kept ')
  await use(['third'])
})

test('a path is quoted as one word', () => {
  const paths = ['plain', 'a b', 'a"b', "a'b", '$HOME', '`a`', 'C:\\my data\\', 'a\\\\b', 'a\\$b', '*']
  expect(wordsOf(paths.map(shellWord).join(' '))).toEqual(paths)
})

test("a trim names only the partition that is concerned, and gets the user's cluster", () => {
  for (const partition of ['orders/3', 'orders~2/3', '/data/node-1/orders~2/3'])
    expect(withPlace(`'${trimCommand(partition, 7)}'`, { cluster: ['127.0.0.1:8080'], tokenFile: 'a b' })).toBe(
      `'walrus trim orders --partition 3 --before 7 --cluster 127.0.0.1:8080 --token-file "a b"'`,
    )
})

test("a command on a log gets the user's directory, unless it names one", () => {
  expect(withPlace("'walrus verify', 'walrus verify --dir x'", { dir: 'my data', namespace: 'shop' })).toBe(
    `'walrus verify --dir "my data" --namespace shop', 'walrus verify --dir x'`,
  )
})
