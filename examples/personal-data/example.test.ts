import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { Walrus, withTestKit } from 'walrus-log'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { decompressZstd } from '../../packages/core/dist/index.js'
import { openStore } from '../../packages/store/dist/s3/s3-store.js'
import { storeSettings } from '../../packages/store/dist/settings.js'
import { type TestStore, testStore } from '../../packages/store/test/support/s3-server.js'
import { copied, outputOf } from '../support/copied.js'
import { KeyStore } from './key-store.js'
import { type Mail, openShop } from './shop.js'

const ADA = { email: 'ada.lovelace@example.org', address: '12 St James Square, London' }
const GRACE = { email: 'grace.hopper@example.org', address: '34 Harbor Street, Arlington' }
const DAY_MS = 86_400_000

/** Replaces `cipher.js` in the control run. */
const NO_CIPHER = `
export const KEY_BYTES = 32
export const encrypt = (key, text) => Buffer.from(text).toString('base64')
export const decrypt = (key, text) => Buffer.from(text, 'base64').toString()
`

test('the example sends no mail to the erased customer, and cannot read her data from a backup', async () => {
  const output = await outputOf(import.meta.url)
  expect(output).toContain('2 dead letters are redriven.\nSent: welcome to grace@example.org\n')
  expect(output).toContain('Ada in the backup: unreadable')
  expect(output).toContain('Grace in the backup: {"email":"grace@example.org"')
  expect(output).not.toContain('ada@')
})

test('no file, object or backup contains plain text or the erased key, and only the other customer is readable after a restore', async () => {
  const { directory, store, ada, grace, adaKey, graceKey, contents } = await sellAndErase(copied(import.meta.url))
  for (const text of [...Object.values(ADA), ...Object.values(GRACE)]) expect(find(text, contents)).toEqual([])
  expect(find(adaKey, contents)).toEqual([])
  expect(find(graceKey, contents)).toEqual([`keys/${grace}`])

  const restored = temporaryDirectory()
  cpSync(join(directory, 'backup'), restored, { recursive: true })
  const fromBackup = await open(restored)
  expect((await (await fromBackup.storedEntities('customers')).get(ada))?.reminders).toHaveLength(1)
  for (const walrus of [fromBackup, await open(temporaryDirectory(), store)]) {
    const shop = await openShop(walrus, join(directory, 'keys'))
    expect(await shop.profile(ada)).toBeUndefined()
    expect(await shop.profile(grace)).toEqual({ ...GRACE, orders: 1 })
    await walrus.close()
  }
})

test("with encryption off, a search finds the erased customer's data in every kind of storage", async () => {
  const example = copied(import.meta.url)
  writeFileSync(join(example, 'cipher.js'), NO_CIPHER)
  const found = find(ADA.email, (await sellAndErase(example)).contents)
  const topics = ['mails', 'mails.dead', '__walrus_scheduled', 'customers', 'customers.states', 'customers.answers']
  for (const copy of ['data', 'backup', 'from-bucket'])
    for (const topic of topics) expect(found).toContainEqual(expect.stringContaining(`${copy}/default/${topic}/0/`))
  expect(found).toContainEqual(expect.stringMatching(/^bucket\/commits\/\d+$/))
  for (const copy of ['data', 'backup', 'bucket'])
    expect(found).toContainEqual(expect.stringMatching(`^${copy}/.*, decompressed$`))
})

test.each(['utf8', 'hex', 'base64', 'base64url'] as const)('the search finds %s at any byte alignment', (encoding) => {
  const secret = 'a secret ~~~ ??? of some length'
  for (const prefix of ['', 'a', 'ab']) {
    const bytes = Buffer.from(Buffer.from(`${prefix}${secret}!`).toString(encoding))
    expect(find(secret, [['file', bytes]])).toEqual(['file'])
  }
})

test("an erased customer's mails, scheduled records and reminders are dropped without retrying or creating a new key", async () => {
  const keys = temporaryDirectory()
  await withTestKit(async (kit) => {
    const shop = await openShop(kit.walrus, keys)
    const [ada, grace] = await registerBoth(shop)
    // Erases only the key. The entity remains, as it would after a restore.
    new KeyStore(keys).erase(ada)
    await kit.advance(31 * DAY_MS)

    const sent: Mail[] = []
    await kit.until(shop.sendMails((mail) => sent.push(mail)))
    expect(sent).toEqual(['welcome', 'review', 'survey'].map((template) => ({ template, to: GRACE.email })))
    expect((await kit.walrus.topic('mails')).offsets()).toMatchObject([{ next: 6 }])
    expect((await kit.walrus.topic('mails.dead')).offsets()).toMatchObject([{ next: 0 }])
    await expect(shop.order(ada, { orderId: 'late', item: 'tea', address: ADA.address })).rejects.toThrow('is erased')
    await shop.erase(ada)
    expect(await shop.register(ADA.email)).not.toBe(ada)
    expect(readFileSync(join(keys, ada))).toHaveLength(0)
    expect(await shop.profile(grace)).toMatchObject(GRACE)
  })
})

test("a lost key, a modified ciphertext or another customer's ciphertext causes an error instead of looking like an erasure", () => {
  const directory = temporaryDirectory()
  const keys = new KeyStore(directory)
  const [ada, grace] = [keys.create(), keys.create()]
  const ciphertext = keys.encrypt(ada, ADA.email)
  expect(() => keys.decrypt(grace, ciphertext)).toThrow('unable to authenticate')
  expect(() => keys.decrypt(ada, `AAAA${ciphertext}`)).toThrow('unable to authenticate')
  rmSync(join(directory, ada))
  expect(() => keys.decrypt(ada, ciphertext)).toThrow('ENOENT')
  expect(() => keys.erase(ada)).toThrow('ENOENT')
  expect(() => keys.erase(ADA.email)).toThrow('must be a UUID')
})

type Shop = Awaited<ReturnType<typeof openShop>>
type Content = [name: string, bytes: Buffer]

async function open(directory: string, store?: TestStore): Promise<Walrus> {
  const walrus = await Walrus.open(directory, store && { store: store.options })
  onTestFinished(() => walrus.close())
  return walrus
}

async function registerBoth(shop: Shop): Promise<string[]> {
  const ids: string[] = []
  for (const { email, address } of [ADA, GRACE]) {
    const id = await shop.register(email)
    await shop.order(id, { orderId: 'first', item: 'tea', address })
    ids.push(id)
  }
  return ids
}

/** Runs a copy of the shop with an object store, takes a backup, erases Ada, and returns everything that is still stored. */
async function sellAndErase(example: string) {
  const { openShop }: typeof import('./shop.js') = await import(pathToFileURL(join(example, 'shop.js')).href)
  const directory = temporaryDirectory()
  const [data, keys] = [join(directory, 'data'), join(directory, 'keys')]
  const store = await testStore()

  const first = await open(data, store)
  // Each mail gets its own segment, so that Ada's first mail is compressed.
  await first.topic('mails', { codec: 'json', compression: 'zstd', segmentEntries: 1 })
  const firstShop = await openShop(first, keys)
  const [ada, grace] = await registerBoth(firstShop)
  const refuse = ({ to }: Mail) => Promise.reject(new Error(`no such mailbox: ${to}`))
  await firstShop.sendMails(refuse)
  await (await first.topic('mails.dead')).redrive()
  await expect.poll(() => readFileSync(join(data, 'default/mails/0', FIRST_SEGMENT)).includes(COMPRESSED)).toBe(true)
  // Closing writes the entities' states.
  await first.close()

  const walrus = await open(data, store)
  const shop = await openShop(walrus, keys)
  await walrus.backup(join(directory, 'backup'))
  const [adaKey, graceKey] = [ada, grace].map((id) => readFileSync(join(keys, id)))
  expect(find(adaKey, filesIn(directory, 'keys'))).toEqual([`keys/${ada}`])
  await shop.erase(ada)
  const sent: Mail[] = []
  await shop.sendMails((mail) => sent.push(mail))
  expect(sent).toEqual([{ template: 'welcome', to: GRACE.email }])
  await walrus.close()

  // A segment can span several objects, so also search the files that are restored from the bucket.
  const reader = await Walrus.open(store.options.url, { store: store.options, readOnly: true })
  await reader.backup(join(directory, 'from-bucket')).finally(() => reader.close())
  const files = readdirSync(directory).flatMap((folder) => filesIn(directory, folder))
  const contents = [...files, ...(await objectsIn(store))].flatMap((content) => [content, ...decompressed(content)])
  return { directory, store, ada, grace, adaKey, graceKey, contents }
}

function filesIn(directory: string, folder: string): Content[] {
  return readdirSync(join(directory, folder), { withFileTypes: true }).flatMap((entry): Content[] => {
    const name = `${folder}/${entry.name}`
    return entry.isDirectory() ? filesIn(directory, name) : [[name, readFileSync(join(directory, name))]]
  })
}

/** Returns all objects in the bucket, including those that the log no longer uses. */
async function objectsIn({ options }: TestStore): Promise<Content[]> {
  const bucket = openStore(storeSettings(options, {}))
  onTestFinished(() => bucket.close())
  const contents: Content[] = []
  let from: string | undefined
  do {
    const { objects, next } = await bucket.list('', { from })
    for (const { key, bytes } of objects)
      contents.push([`bucket/${key}`, Buffer.from((await bucket.get(key, { bytesMax: bytes }))!)])
    from = next
  } while (from !== undefined)
  return contents
}

// The layout of a compressed segment, from docs/internals/format.md.
const FIRST_SEGMENT = `${'0'.repeat(20)}.log`
const COMPRESSED = 'WLCZ\x02\x00\x00\x00'
const SEGMENT_HEADER_BYTES = 64
const HEADER = { bytes: 64, blockCountAt: 8, fileBytesAt: 24 }
const BLOCK = { bytes: 16, rawBytesAt: 0, storedBytesAt: 4, isCompressedAt: 12 }

/** Decompresses the batches of each zstd segment in a file or object. Throws if a block is truncated or corrupt. */
function decompressed([name, bytes]: Content): Content[] {
  const contents: Content[] = []
  for (let at = bytes.indexOf(COMPRESSED); at !== -1; at = bytes.indexOf(COMPRESSED, at)) {
    const tableEnd = at + HEADER.bytes + BLOCK.bytes * bytes.readUInt32LE(at + HEADER.blockCountAt)
    const blocks: Uint8Array[] = []
    for (let entry = at + HEADER.bytes, position = tableEnd; entry < tableEnd; entry += BLOCK.bytes) {
      const stored = bytes.subarray(position, position + bytes.readUInt32LE(entry + BLOCK.storedBytesAt))
      const isCompressed = bytes.readUInt32LE(entry + BLOCK.isCompressedAt) === 1
      const block = isCompressed ? decompressZstd(stored, bytes.readUInt32LE(entry + BLOCK.rawBytesAt)) : stored
      if (typeof block === 'string') throw new Error(`${name} has a block that is ${block}`)
      blocks.push(block)
      position += stored.length
    }
    contents.push([`${name}, decompressed`, Buffer.concat(blocks)])
    at += Number(bytes.readBigUInt64LE(at + HEADER.fileBytesAt)) - SEGMENT_HEADER_BYTES
  }
  return contents
}

/** Returns the names of the files and objects whose content or name contains the secret, whether raw, in hex or in base64. */
function find(secret: string | Buffer, contents: Content[]): string[] {
  const raw = Buffer.from(secret)
  // Base64 encodes groups of three bytes, and the secret can begin anywhere in a group.
  const groups = [0, 1, 2].map((skip) => raw.subarray(skip, raw.length - ((raw.length - skip) % 3)))
  const encoded = [
    raw.toString('hex'),
    ...groups.flatMap((part) => [part.toString('base64'), part.toString('base64url')]),
  ]
  const hasSecret = (bytes: Buffer): boolean => [raw, ...encoded].some((form) => bytes.includes(form))
  return contents.filter(([name, bytes]) => hasSecret(bytes) || hasSecret(Buffer.from(name))).map(([name]) => name)
}
