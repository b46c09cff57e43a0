// Builds a ref's `tell` and `ask` objects, whose methods send messages. A protocol is only a type, so the methods are created on first use.

type Method = (...args: unknown[]) => unknown

/**
 * The first use of a name goes through a proxy, which creates an accessor for that name. The first use of the name on one
 * object goes through the accessor, which creates a method there. Later calls find the method. It needs no `this`.
 * Objects that are created for one call are faster without `keepsMethods`.
 */
export function defineFace<Target, Options>(
  makeMethod: (target: Target, options: Options, method: string) => Method,
  makeOther: (target: Target, options: unknown) => object,
  { keepsMethods = true } = {},
): (target: Target, options: Options) => object {
  const accessors: object = Object.create(new Proxy(Object.create(null), { get: addAccessor }))

  class Face {
    readonly #target: Target
    readonly #options: Options

    constructor(target: Target, options: Options) {
      this.#target = target
      this.#options = options
    }

    with(options: unknown): object {
      return makeOther(this.#target, options)
    }

    static method(face: Face, name: string): Method {
      const method = makeMethod(face.#target, face.#options, name)
      if (keepsMethods) Object.defineProperty(face, name, { value: method })
      return method
    }
  }

  function addAccessor(_nothing: object, name: string | symbol, receiver: object): unknown {
    // A `then` would make a promise's resolution send it as a message.
    if (typeof name !== 'string' || name === 'then') return undefined
    Object.defineProperty(accessors, name, {
      get(this: Face) {
        return Face.method(this, name)
      },
    })
    return receiver instanceof Face ? Face.method(receiver, name) : undefined
  }

  Object.setPrototypeOf(Face.prototype, accessors)
  Reflect.deleteProperty(Face.prototype, 'constructor')
  return (target, options) => new Face(target, options)
}
