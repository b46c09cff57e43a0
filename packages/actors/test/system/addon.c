/* An addon that aborts if Node refuses one of its calls, as those built on node-addon-api do. Its work lasts until a file exists. */
#include <stdlib.h>
#include <unistd.h>

typedef void *(*callback)(void *, void *);
int napi_create_object(void *, void **);
int napi_set_named_property(void *, void *, const char *, void *);
int napi_create_function(void *, const char *, size_t, callback, void *, void **);
int napi_create_string_utf8(void *, const char *, size_t, void **);
int napi_get_value_string_utf8(void *, void *, char *, size_t, size_t *);
int napi_get_cb_info(void *, void *, size_t *, void **, void **, void **);
int napi_call_function(void *, void *, void *, size_t, void **, void **);
int napi_create_async_work(void *, void *, void *, void (*)(void *, void *), void (*)(void *, int, void *), void *, void **);
int napi_queue_async_work(void *, void *);

enum { PATH_BYTES = 4096 };

static void require(int status) {
  if (status != 0) abort();
}

static char *path_of(void *env, void *value) {
  char *path = malloc(PATH_BYTES);
  require(napi_get_value_string_utf8(env, value, path, PATH_BYTES, NULL));
  return path;
}

static void wait_for_file(void *env, void *path) {
  while (access(path, F_OK) != 0) usleep(5000);
}

static void complete(void *env, int status, void *path) {
  void *result;
  require(napi_create_object(env, &result));
  require(napi_set_named_property(env, result, "self", result));
  free(path);
}

/* block(path, callback) calls back just before it returns, as an addon does that builds its result with a constructor. */
static void *block(void *env, void *info) {
  size_t count = 2;
  void *args[2], *self, *result;
  require(napi_get_cb_info(env, info, &count, args, &self, NULL));
  char *path = path_of(env, args[0]);
  wait_for_file(env, path);
  complete(env, 0, path);
  require(napi_call_function(env, self, args[1], 0, NULL, &result));
  return NULL;
}

/* work(path) waits in libuv's pool. */
static void *work(void *env, void *info) {
  size_t count = 1;
  void *path, *name, *handle;
  require(napi_get_cb_info(env, info, &count, &path, NULL, NULL));
  require(napi_create_string_utf8(env, "work", 4, &name));
  require(napi_create_async_work(env, NULL, name, wait_for_file, complete, path_of(env, path), &handle));
  require(napi_queue_async_work(env, handle));
  return NULL;
}

void *napi_register_module_v1(void *env, void *exports) {
  void *function;
  require(napi_create_function(env, "block", 5, block, NULL, &function));
  require(napi_set_named_property(env, exports, "block", function));
  require(napi_create_function(env, "work", 4, work, NULL, &function));
  require(napi_set_named_property(env, exports, "work", function));
  return exports;
}
