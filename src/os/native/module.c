// SPDX-License-Identifier: Apache-2.0
/* The entry point of the Node-API addon. Registers the functions of each addon-*.c file. */
#include "addon.h"

NAPI_MODULE_INIT() {
  addon_init_neighbors(env, exports);
  addon_init_multicast(env, exports);
  addon_init_bfd(env, exports);
  addon_init_links(env, exports);
  addon_init_routers(env, exports);
  addon_init_process(env, exports);
  addon_init_tcp(env, exports);
  return exports;
}
