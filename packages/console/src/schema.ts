// The parts of zod that this package uses. Only these are bundled.
export {
  array,
  boolean,
  custom,
  enum,
  type input,
  int,
  null,
  number,
  type output,
  record,
  strictObject,
  string,
  union,
  unknown,
  type ZodObject,
  type ZodType,
} from 'zod'
