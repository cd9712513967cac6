; A setup program that installs VERSION, and then exits with CODE.
Target amd64-unicode
OutFile setup.exe
InstallDir "$PROGRAMFILES64\Scanner"
!define KEY "Software\Microsoft\Windows\CurrentVersion\Uninstall\Scanner"

Section
  SetOutPath $INSTDIR
  FileOpen $0 version.txt w
  FileWrite $0 "${VERSION}"
  FileClose $0
  WriteUninstaller uninstall.exe
  WriteRegStr HKLM "${KEY}" DisplayName "Scanner ${VERSION} (x64)"
  WriteRegStr HKLM "${KEY}" DisplayVersion "0${VERSION}.00.0"
  WriteRegStr HKLM "${KEY}" QuietUninstallString '"$INSTDIR\uninstall.exe" /S'
  SetErrorLevel ${CODE}
SectionEnd

Section Uninstall
  RMDir /r $INSTDIR
  DeleteRegKey HKLM "${KEY}"
SectionEnd
