// Builds a ref's `tell` and `ask` objects, whose methods send messages. A protocol is only a type, so the methods are created on first use.

type Method = (...args: unknown[]) => unknown

/**
 * The first use of a name goes through a proxy, which defines an accessor for it. The first use on each object goes through that accessor,
 * which defines a bound method on the object. Later calls find the method directly. Objects created for a single call are faster without
 * `keepsMethods`.
 */
export function defineMethodProxy<Target, Options>(
  makeMethod: (target: Target, options: Options, method: string) => Method,
  makeOther: (target: Target, options: unknown) => object,
  { keepsMethods = true } = {},
): (target: Target, options: Options) => object {
  const accessors: object = Object.create(new Proxy(Object.create(null), { get: addAccessor }))

  class MethodProxy {
    readonly #target: Target
    readonly #options: Options

    constructor(target: Target, options: Options) {
      this.#target = target
      this.#options = options
    }

    with(options: unknown): object {
      return makeOther(this.#target, options)
    }

    static method(methods: MethodProxy, name: string): Method {
      const method = makeMethod(methods.#target, methods.#options, name)
      if (keepsMethods) Object.defineProperty(methods, name, { value: method })
      return method
    }
  }

  function addAccessor(_nothing: object, name: string | symbol, receiver: object): unknown {
    // With a `then` method, resolving a promise with this object would send a `then` message.
    if (typeof name !== 'string' || name === 'then') return undefined
    Object.defineProperty(accessors, name, {
      get(this: MethodProxy) {
        return MethodProxy.method(this, name)
      },
    })
    return receiver instanceof MethodProxy ? MethodProxy.method(receiver, name) : undefined
  }

  Object.setPrototypeOf(MethodProxy.prototype, accessors)
  Reflect.deleteProperty(MethodProxy.prototype, 'constructor')
  return (target, options) => new MethodProxy(target, options)
}
