// What the checks of options need of zod. The build puts it into this module's own file (scripts/build/bundle.mjs): each thread that takes part in
// a log loads it, and of zod as it is published it would load twelve times as much.

import { types } from 'node:util'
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

/** A value that `isIt` knows. `wanted` names it in the error for any other value. */
export const known = <Value>(isIt: (value: unknown) => boolean, wanted: string) =>
  custom<Value>(isIt, { params: { wanted } })

export const callback = <Callback>() => known<Callback>((value) => typeof value === 'function', 'a function')

/** A date, whichever realm made it; it becomes one of this. */
export const date = () =>
  pipe(
    known<Date>((value) => types.isDate(value) && !Number.isNaN(Date.prototype.getTime.call(value)), 'a date'),
    transform((value) => new Date(value)),
  )

/** A whole number from `least` to `most`. */
export const whole = (least: number, most = Number.MAX_SAFE_INTEGER) => int().check(minimum(least), maximum(most))

/** A schema that is made when it is first asked for: all together take a thread some milliseconds, and most threads name few options. */
export function later<Schema extends ZodMiniType>(make: () => Schema): () => Schema {
  let made: Schema | undefined
  return () => {
    made ??= make()
    return made
  }
}

type ShapeOf<Options> = { [Name in keyof Options]-?: ZodMiniType<unknown, Options[Name]> }

/**
 * The schema of options that callers know as the type `Options`, which has the sentence for each. It has to have every one of them,
 * and no other.
 */
export const optionsOf =
  <Options extends object>() =>
  <Shape extends ShapeOf<Options>>(shape: Shape & Record<Exclude<keyof Shape, keyof Options>, never>) =>
    strictObject(shape as Shape)

/** What the check makes of options. */
export type Filled<Later extends () => ZodMiniType> = output<ReturnType<Later>>
