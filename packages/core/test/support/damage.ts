import fs from 'node:fs'

/** Damages a file for a test. Each method starts from the file's original bytes. */
export class DamagedFile {
  readonly path: string
  readonly original: Buffer

  constructor(path: string) {
    this.path = path
    this.original = fs.readFileSync(path)
  }

  get bytes(): Buffer {
    return fs.readFileSync(this.path)
  }

  get length(): number {
    return this.original.length
  }

  restore(): void {
    fs.writeFileSync(this.path, this.original)
  }

  setByte(at: number, value: number): void {
    this.#change((bytes) => bytes.writeUInt8(value, at))
  }

  /** XORs the byte with `mask`. */
  flipByte(at: number, mask = 0xff): void {
    this.setByte(at, this.original[at] ^ mask)
  }

  cutAt(at: number): void {
    fs.writeFileSync(this.path, this.original.subarray(0, at))
  }

  /** Simulates a crash in which the file's length reached the disk but its data did not. */
  zeroFrom(at: number, to = this.length): void {
    this.#change((bytes) => bytes.fill(0, at, to))
  }

  garbageFrom(at: number, seed = at): void {
    this.#change((bytes) => {
      let state = (seed + 1) | 0
      for (let index = at; index < bytes.length; index++) {
        state = (Math.imul(state, 1_664_525) + 1_013_904_223) | 0
        bytes[index] = state >>> 24
      }
    })
  }

  append(bytes: Uint8Array): void {
    fs.writeFileSync(this.path, Buffer.concat([this.original, bytes]))
  }

  /** Removes the bytes [from, to), and shifts the rest down. */
  spliceOut(from: number, to: number): void {
    fs.writeFileSync(this.path, Buffer.concat([this.original.subarray(0, from), this.original.subarray(to)]))
  }

  #change(change: (bytes: Buffer) => void): void {
    const bytes = Buffer.from(this.original)
    change(bytes)
    fs.writeFileSync(this.path, bytes)
  }
}
