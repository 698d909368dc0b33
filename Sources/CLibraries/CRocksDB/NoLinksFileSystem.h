#pragma once

#include <rocksdb/file_system.h>

#include <memory>

namespace warbler {

// Returns the operating system's file system, except that it refuses a file if the file or its
// directory is a symbolic link.
//
// A link cannot redirect a write even if it appears during the call. Other operations check
// beforehand, which suffices for reads because their data is authenticated.
std::shared_ptr<rocksdb::FileSystem> NoLinksFileSystem();

}  // namespace warbler
