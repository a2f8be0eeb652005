//! Recognises the frames that only pass a call on: proxies and other generated classes, reflection, and interceptors. They contain all
//! the cost of their callee, but are never its cause.

/// Parts of the names of classes that the JVM or a library generates. Such a class is often in the package of the class that it wraps.
#[rustfmt::skip]
const GENERATED_CLASSES: [&str; 10] = [
    "/$Proxy", ".$Proxy", "$$Lambda", "CGLIB$$", "ByGuice$$", "$HibernateProxy$", "$ByteBuddy$", "$MockitoMock$", "_$$_jvst", "_$$_javassist",
];
/// The starts of the names of functions that call another one by reflection, or intercept the call. A `/` also matches a `.`.
#[rustfmt::skip]
const DISPATCHERS: [&str; 18] = [
    "java/lang/reflect/Method/", "java/lang/reflect/Constructor/", "java/lang/invoke/", "jdk/internal/reflect/", "sun/reflect/",
    "org/springframework/aop/", "org/springframework/cglib/", "org/springframework/transaction/interceptor/",
    "org/springframework/dao/support/", "org/springframework/data/repository/core/support/", "org/springframework/data/projection/",
    "reflect/Value/Call", "reflect/Value/call", "reflect/makeFuncStub", "reflect/callReflect", "Castle/DynamicProxy/",
    "System/Reflection/MethodBase", "System/RuntimeMethodHandle/Invoke",
];

/// Whether a function belongs to a class that was generated around other code.
pub(super) fn is_generated(function: &str) -> bool {
    match function.contains('$') {
        true => function.starts_with("$Proxy") || GENERATED_CLASSES.iter().any(|part| function.contains(part)),
        false => function.starts_with("Castle.Proxies.") || function.contains("_ClientProxy."),
    }
}

/// Whether a function only passes a call on to another one.
pub fn is_dispatching(function: &str) -> bool {
    is_generated(function)
        || function.contains("InvocationHandler.invoke")
        || DISPATCHERS.iter().any(|start| super::starts_with_path(function, start))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::is_application_code;

    #[test]
    fn proxies_and_reflection_only_pass_calls_on_and_are_not_own_code() {
        for name in [
            "jdk/proxy2/$Proxy112.findWithLines",
            "com/acme/orders/$Proxy_.find",
            "com/acme/orders/OrderService$$SpringCGLIB$$_.recent",
            "com.acme.orders.Order$HibernateProxy$_.getLines",
            "com/acme/orders/Cart$$Lambda_.run",
            "com/acme/orders/Cart_ClientProxy.add",
            "org/springframework/aop/framework/JdkDynamicAopProxy.invoke",
            "java.lang.reflect.Method.invoke",
            "reflect.Value.Call",
            "Castle.Proxies.CartProxy.Add",
        ] {
            assert!(is_dispatching(name) && !is_application_code(name), "{name}");
        }
        for name in
            ["com/acme/Cart.lambda$add$0", "com/acme/Http$ProxySettings.load", "reflect.DeepEqual", "main.proxy"]
        {
            assert!(!is_dispatching(name), "{name}");
        }
    }
}
