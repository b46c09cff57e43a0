// The parts of zod that option checks need. Every thread of a log loads them, so they come from the smaller `zod/mini`.

import { type Time, timeMsOf } from '@walrus-log/core'
import { custom, int, maximum, minimum, type output, pipe, strictObject, transform, type ZodMiniType } from 'zod/mini'

export {
  _default,
  boolean,
  type core,
  enum,
  type input,
  literal,
  minimum,
  minLength,
  nullable,
  number,
  optional,
  type output,
  pipe,
  strictObject,
  string,
  transform,
  union,
  unknown,
  type ZodMiniType,
} from 'zod/mini'

/** A value that satisfies `isValid`. `wanted` describes such values in the error message. */
export const known = <Value>(isValid: (value: unknown) => boolean, wanted: string) =>
  custom<Value>(isValid, { params: { wanted } })

export const callback = <Callback>() => known<Callback>((value) => typeof value === 'function', 'a function')

/** A valid `Time` from any realm, converted to this realm's `Date`. */
export const date = () =>
  pipe(
    known<Time>((value) => timeMsOf(value) !== undefined, 'a date'),
    transform((value) => new Date(timeMsOf(value)!)),
  )

/** An integer from `min` to `max`. */
export const whole = (min: number, max = Number.MAX_SAFE_INTEGER) => int().check(minimum(min), maximum(max))

/** Builds a schema on first use. Building all of them takes a few milliseconds, and most threads need only a few. */
export function later<Schema extends ZodMiniType>(make: () => Schema): () => Schema {
  let schema: Schema | undefined
  return () => {
    schema ??= make()
    return schema
  }
}

type ShapeOf<Options> = { [Name in keyof Options]-?: ZodMiniType<unknown, Options[Name]> }

/** A schema for the public, documented type `Options`. The compiler checks that both have exactly the same keys. */
export const optionsOf =
  <Options extends object>() =>
  <Shape extends ShapeOf<Options>>(shape: Shape & Record<Exclude<keyof Shape, keyof Options>, never>) =>
    strictObject(shape as Shape)

/** The options after validation, with their defaults. */
export type Filled<Later extends () => ZodMiniType> = output<ReturnType<Later>>
