// @ts-check

/** A stand-in for the kernel's refs. */
export class Ref {
  /** @param {import('#actors/system/kernel/address.js').Address} address */
  constructor(address) {
    this.address = address
  }
}

/** @type {import('#actors/system/transport/sendable.js').RefCodec} */
export const refs = {
  addressOf: (value) => (value instanceof Ref ? value.address : undefined),
  refTo: (address) => new Ref(address),
}
