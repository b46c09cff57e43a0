// @ts-check
import { defineRemote, transfer } from '#actors/index.js'

export class Darkroom {
  /** @type {Uint8Array} */
  #last = new Uint8Array(1)

  /** @param {Uint8Array} pixels */
  invert(pixels) {
    for (let at = 0; at < pixels.length; at++) pixels[at] = 255 - pixels[at]
    this.#last = pixels
    return transfer(pixels)
  }

  bytesLeft() {
    return this.#last.byteLength
  }
}

export default defineRemote(() => new Darkroom())
